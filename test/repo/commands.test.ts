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
    "npm run %s is what the README begins with, and sets the clone up first",
    (name) => {
      const command = name === "test" ? "npm test" : `npm run ${name}`;

      expect(textOf("README.md")).toMatch(
        new RegExp(`^${command}(?: .*)?$`, "m"),
      );
      expect(scripts).toHaveProperty([name]);
      expect(scripts[`pre${name}`]).toBe("node scripts/setup.mjs");
    },
  );

  it("npm scripts that the documents name exist", () => {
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

  it("commands of function-wasm that the documents name exist, with their options", () => {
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

  it("npm scripts run files that exist", () => {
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

  it("relative links in the documents lead somewhere", () => {
    const broken = committedFiles()
      .filter((file) => file.endsWith(".md"))
      .flatMap((file) =>
        [...textOf(file).matchAll(/\]\((?!\w+:|#)(?<to>[^)#\s]+)/g)]
          .map((match) => match.groups?.["to"] ?? "")
          .filter((to) => !existsSync(path.join(root, path.dirname(file), to)))
          .map((to) => `${file}: ${to}`),
      );

    expect(broken).toEqual([]);
  });

  it("links to headings in the documents resolve", () => {
    const anchorsOf = (file: string) =>
      [...textOf(file).matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) =>
        heading
          .toLowerCase()
          .replace(/[^\w -]/g, "")
          .replaceAll(" ", "-"),
      );
    const broken = committedFiles()
      .filter((file) => file.endsWith(".md"))
      .flatMap((file) =>
        [...textOf(file).matchAll(/\]\(([\w./-]+\.md)?#([^)\s]+)\)/g)]
          .filter(([, page, anchor = ""]) => {
            const target = page ? path.join(path.dirname(file), page) : file;
            return !anchorsOf(target).includes(anchor);
          })
          .map(([link]) => `${file}: ${link}`),
      );

    expect(broken).toEqual([]);
  });

  it(".ci/run can be run", () => {
    expect(statSync(path.join(root, ".ci/run")).mode & 0o111).toBe(0o111);
  });
});
