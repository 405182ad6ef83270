import { Command } from "commander";
import { describe, expect, it } from "vitest";

import { addModuleCommand } from "../../src/cli/module.js";
import { createEngine } from "../../src/engine/index.js";
import { committedFiles, textOf } from "../support/committed-files.js";

const DOC = textOf("docs/compiled-code.md");
const CLI = textOf("docs/cli.md");

/** The options of `module <name>`. */
function optionsOf(name: string): string[] {
  const program = new Command();
  addModuleCommand(program, {
    env: {},
    clock: { nowMs: () => 0, monotonicMs: () => 0 },
    createEngine,
  });
  const command = program.commands[0]?.commands.find(
    (each) => each.name() === name,
  );
  return (command?.options ?? [])
    .filter(({ hidden }) => !hidden)
    .map(({ long }) => long ?? "");
}

describe("docs/compiled-code.md", () => {
  it("documents the precompilation options, and docs/cli.md documents the other options of module compile", () => {
    const ofPush = optionsOf("push");
    const own = optionsOf("compile").filter((name) => !ofPush.includes(name));

    expect(own).toEqual([
      "--check",
      "--registry-mirror",
      "--registry-mirror-only",
      "--compiled-code-public-key",
      "--module-timeout",
    ]);
    for (const name of own) expect(CLI).toContain(name);
    for (const name of ["--compiled-code-key", "--cpu", "--check"]) {
      expect(optionsOf("compile")).toContain(name);
      expect(DOC).toContain(name);
    }
  });

  it("quotes only fallback reasons that exist in the source", () => {
    const source = committedFiles()
      .filter((file) =>
        /^(?:src\/loader\/precompiled|native\/\S+\/src)\//.test(file),
      )
      .map(textOf)
      .join("\n");
    const [, section = ""] = DOC.split("\n## Fallback to compilation\n");
    const reasons = Array.from(
      section.matchAll(/^\| `([^`]+)` +\|/gm),
      ([, reason = ""]) => reason.replace(/: …$/, ""),
    ).filter((reason) => reason !== "reason");

    expect(reasons.length).toBeGreaterThan(3);
    expect(reasons.filter((reason) => !source.includes(reason))).toEqual([]);
  });
});
