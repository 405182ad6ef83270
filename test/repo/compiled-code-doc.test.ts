import { Command } from "commander";
import { describe, expect, it } from "vitest";

import { addModuleCommand } from "../../src/cli/module.js";
import { createEngine } from "../../src/engine/index.js";
import { committedFiles, textOf } from "./committed-files.js";

const DOC = textOf("docs/compiled-code.md");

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
  it("names the options of `module compile` that `module push` has not, and those about machine code", () => {
    const ofPush = optionsOf("push");
    const own = optionsOf("compile").filter((name) => !ofPush.includes(name));

    expect(own).toEqual([
      "--registry-mirror",
      "--registry-mirror-only",
      "--module-timeout",
    ]);
    for (const name of [...own, "--compiled-code-key", "--cpu"]) {
      expect(optionsOf("compile")).toContain(name);
      expect(DOC).toContain(`\`${name}`);
    }
  });

  it("quotes reasons that the program has", () => {
    const said = committedFiles()
      .filter((file) =>
        /^(?:src\/loader\/precompiled|native\/\S+\/src)\//.test(file),
      )
      .map(textOf)
      .join("\n");
    const [, section = ""] = DOC.split(
      "\n## When a module is compiled all the same\n",
    );
    const reasons = Array.from(
      section.matchAll(/^\| `([^`]+)` +\|/gm),
      ([, reason = ""]) => reason.replace(/: …$/, ""),
    ).filter((reason) => reason !== "reason");

    expect(reasons.length).toBeGreaterThan(3);
    expect(reasons.filter((reason) => !said.includes(reason))).toEqual([]);
  });
});
