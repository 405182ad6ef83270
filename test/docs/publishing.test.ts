import { Command } from "commander";
import { describe, expect, it } from "vitest";

import { addModuleCommand } from "../../src/cli/module.js";
import { addPinCommand } from "../../src/cli/pin.js";
import { createEngine } from "../../src/engine/index.js";
import { textOf } from "../support/committed-files.js";

const CLI = textOf("docs/cli.md");

describe("the CLI reference that docs/publishing.md links to", () => {
  it.each(["push", "pull", "inspect", "step"])(
    "lists every flag of module %s",
    (name) => {
      const program = new Command();
      addModuleCommand(program, {
        env: {},
        clock: { nowMs: () => 0, monotonicMs: () => 0 },
        createEngine,
      });
      const command = program.commands[0]?.commands.find(
        (each) => each.name() === name,
      );
      const flags = (command?.options ?? [])
        .filter(({ hidden }) => !hidden)
        .map(({ long }) => long ?? "");

      expect(flags.length).toBeGreaterThan(4);
      expect(flags.filter((flag) => !CLI.includes(flag))).toEqual([]);
    },
  );

  it("lists every flag of pin", () => {
    const program = new Command();
    const clock = { nowMs: () => 0, monotonicMs: () => 0 };
    addPinCommand(program, { env: {}, clock });
    const flags = program.commands[0]?.options
      .filter(({ hidden }) => !hidden)
      .map(({ long }) => long ?? "");

    expect(flags).toHaveLength(9);
    expect(flags?.filter((flag) => !CLI.includes(flag))).toEqual([]);
  });
});

describe("the advice to use a printed step", () => {
  it.each(["rolling-out", "upgrading/older-builds", "publishing"])(
    "in docs/%s.md copies only the policy, and names what the step must keep",
    (page) => {
      const advice = textOf(`docs/${page}.md`)
        .split("\n")
        .filter((line) => /copy.* `compositionPolicy`/iu.test(line));

      expect(advice).toEqual([
        expect.stringContaining("`config`, `env` and `credentials`"),
      ]);
    },
  );
});
