import { existsSync, statSync } from "node:fs";
import path from "node:path";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { SERVE_COMMAND } from "../../scripts/lib/demo/server.js";
import { codeBlock } from "../support/code-blocks.js";
import { committedFiles, root, textOf } from "../support/committed-files.js";
import { migrationCommands } from "../support/migration-guide.js";

const { scripts } = JSON.parse(textOf("package.json")) as {
  scripts: Record<string, string>;
};

describe("docs/commands", () => {
  it.each(["demo", "test"])(
    "npm run %s is in the README, and runs the setup script first",
    (name) => {
      const command = name === "test" ? "npm test" : `npm run ${name}`;

      expect(textOf("README.md")).toMatch(
        new RegExp(`^${command}(?: .*)?$`, "m"),
      );
      expect(scripts).toHaveProperty([name]);
      expect(scripts[`pre${name}`]).toBe("node scripts/setup.mjs");
    },
  );

  it("every npm script in the documentation exists", () => {
    const named = committedFiles()
      .filter((file) => /\.md$|^\.ci\/run$/.test(file))
      .filter((file) => !file.startsWith("examples/"))
      .flatMap((file) =>
        [...textOf(file).matchAll(/npm run (?<name>[a-z][a-z:-]*)/g)].map(
          (match) => match.groups?.["name"] ?? "",
        ),
      );

    expect(named.length).toBeGreaterThan(2);
    expect(named.filter((name) => !(name in scripts))).toEqual([]);
  });

  it("every file that an npm script runs exists", () => {
    const files = Object.values(scripts).flatMap((script) =>
      [...script.matchAll(/(?:scripts|bench)\/[\w/.-]+\.(?:mjs|ts)/g)].map(
        ([file]) => file,
      ),
    );

    expect(files.length).toBeGreaterThan(2);
    expect(files.filter((file) => !existsSync(path.join(root, file)))).toEqual(
      [],
    );
  });

  it(".ci/run is executable", () => {
    expect(statSync(path.join(root, ".ci/run")).mode & 0o111).toBe(0o111);
  });

  it("the README has the demo's step and its serve command", () => {
    const { spec } = parse(textOf("examples/demo/composition.yaml"));

    expect(parse(codeBlock("README.md", "yaml", "from:"))).toEqual(
      spec.pipeline,
    );
    expect(codeBlock("README.md", "sh", "serve --")).toBe(`${SERVE_COMMAND}\n`);
  });

  it("the README has the migration guide's commands, which other tests run", () => {
    const { build, compare, push } = migrationCommands({
      " --env WORKSPACE=payments": "",
      "go run .": "go run -tags http2legacy .",
    });

    expect(textOf("README.md")).toContain(`${build}${compare}${push}\`\`\``);
  });
});
