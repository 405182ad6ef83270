import { spawnSync } from "node:child_process";

import { describe, expect, it } from "vitest";

import { committedFiles, textOf } from "../support/committed-files.js";
import { PROGRAM } from "../support/harness/command.js";

describe("docs/documented-options", () => {
  it("every function-wasm command and option in the documentation exists", () => {
    const options = new Map<string, Set<string>>();
    for (const file of committedFiles().filter((name) => name.endsWith(".md")))
      for (const [, command = "", rest = ""] of textOf(file)
        .replaceAll(/\\\n\s*/g, "")
        // Its value is another program's command line.
        .replaceAll(/--native '[^'\n]*'/g, "--native")
        .matchAll(
          /^[^`\n]*(?<!\b(?:of|install|template|uninstall|upgrade) )\bfunction-wasm ((?:module |manifest )?[a-z]+)\b(?!:)([^\n|#]*)$/gm,
        ))
        for (const [option] of rest.matchAll(/--[a-z][a-z-]*/g))
          options.set(command, (options.get(command) ?? new Set()).add(option));

    expect([...options.keys()]).toEqual(
      expect.arrayContaining(["module init", "module run", "validate"]),
    );
    const wrong = [...options].flatMap(([command, named]) => {
      const args = [...command.split(" "), "--help"];
      const { stdout } = spawnSync(process.execPath, [PROGRAM, ...args], {
        encoding: "utf8",
      });
      const known = new Set(stdout.match(/--[a-z][a-z-]*/g));
      return [...named]
        .filter((option) => !known.has(option))
        .map((option) => `${command} ${option}`);
    });
    expect(wrong).toEqual([]);
  });
});
