import { spawnSync } from "node:child_process";
import { existsSync, statSync } from "node:fs";
import path from "node:path";
import { describe, expect, it } from "vitest";

import { committedFiles, root, textOf } from "./committed-files.js";

const { scripts } = JSON.parse(textOf("package.json")) as {
  scripts: Record<string, string>;
};

describe("repo/commands", () => {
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

  it("every function-wasm command and option in the documentation exists", () => {
    const options = new Map<string, Set<string>>();
    for (const file of committedFiles().filter((name) => name.endsWith(".md")))
      for (const [, command = "", rest = ""] of textOf(file)
        .replaceAll(/\\\n\s*/g, "")
        .matchAll(
          /^[^`\n]*(?<!\b(?:of|install|uninstall) )\bfunction-wasm ((?:module |manifest )?[a-z]+)\b(?!:)([^\n|#]*)$/gm,
        ))
        for (const [option] of rest.matchAll(/--[a-z][a-z-]*/g))
          options.set(command, (options.get(command) ?? new Set()).add(option));

    expect([...options.keys()]).toEqual(
      expect.arrayContaining(["module init", "module run", "validate"]),
    );
    const wrong = [...options].flatMap(([command, named]) => {
      const args = [...command.split(" "), "--help"];
      const program = path.join(root, "dist/main.js");
      const { stdout } = spawnSync(process.execPath, [program, ...args], {
        encoding: "utf8",
      });
      const known = new Set(stdout.match(/--[a-z][a-z-]*/g));
      return [...named]
        .filter((option) => !known.has(option))
        .map((option) => `${command} ${option}`);
    });
    expect(wrong).toEqual([]);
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
});
