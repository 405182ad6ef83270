import { spawnSync } from "node:child_process";
import { describe, expect, it } from "vitest";

import {
  helpOf,
  loadCommands,
  pathOf,
} from "../../scripts/lib/command-tree.js";
import { textOf } from "../support/committed-files.js";
import { PROGRAM } from "../support/harness/command.js";

const commands = await loadCommands();
const rows = commands
  .filter(({ parent }) => parent !== null)
  .map((command) => ({ name: pathOf(command), command }));
const leaves = rows.filter(({ command }) => command.commands.length === 0);

function run(...args: string[]): string {
  return spawnSync(process.execPath, [PROGRAM, ...args], { encoding: "utf8" })
    .stdout;
}

function longLines(text: string): string[] {
  return text.split("\n").filter((line) => line.length > 100);
}

/** The `function-wasm` command lines under "Examples:", each without the program name. */
function examplesIn(help: string): string[] {
  const [, section = ""] = /^Examples:\n((?: .*\n|\n)*)/mu.exec(help) ?? [];
  return Array.from(
    section
      .replaceAll("\\\n", " ")
      .replace(/^ *#.*$/gmu, "")
      .matchAll(/(?<=\s|\()function-wasm ([^\n|&;)]*)/gu),
    ([, line = ""]) => line,
  );
}

function unknownOptions(example: string): string[] {
  const found = leaves.find(({ name }) => `${example} `.startsWith(`${name} `));
  if (found === undefined) return [`unknown command: ${example}`];
  const known = found.command.options.flatMap(({ short, long }) => [
    short,
    long,
  ]);
  const used = example.match(/(?<= )--?[a-z][a-z-]*/gu) ?? [];
  return used.filter((option) => !known.includes(option));
}

describe("cli/help", () => {
  it.each(rows)("$name has a one-line summary", ({ command }) => {
    const list = helpOf(command.parent ?? command).split("\n");
    const line = list.find((text) => text.startsWith(`  ${command.name()} `));

    expect(command.summary()).not.toBe("");
    expect(line).toContain(command.summary());
  });

  it.each([
    { option: "--help", heading: "Options" },
    { option: "--new-manifest", heading: "Comparing modules" },
    { option: "--native", heading: "Comparing with a function's server" },
    { option: "--live-xrs", heading: "On recorded requests" },
    { option: "--observed-resources", heading: "On exported XRs" },
    { option: "--function-credentials", heading: "On either kind of input" },
  ])("module compare lists $option under $heading", ({ option, heading }) => {
    const { command } = rows.find(({ name }) => name === "module compare");

    const section = helpOf(command)
      .split("\n\n")
      .find((text) => text.startsWith(heading));

    expect(section).toMatch(new RegExp(`^  (?:-\\w, )?${option} `, "mu"));
  });

  it.each(rows)("$name has help of at most 100 columns", ({ command }) => {
    expect(longLines(helpOf(command))).toEqual([]);
  });

  it.each(leaves)(
    "$name has examples whose options exist",
    ({ name, command }) => {
      const examples = examplesIn(helpOf(command));

      expect(examples.filter((line) => line.startsWith(name))).not.toEqual([]);
      expect(examples.flatMap(unknownOptions)).toEqual([]);
    },
  );

  it.each(leaves)("$name documents its exit codes", ({ command }) => {
    expect(helpOf(command)).toMatch(/^Exit codes:/mu);
  });

  it.each(leaves)("docs/cli.md has a section for $name", ({ name }) => {
    expect(textOf("docs/cli.md")).toContain(`## ${name}\n`);
  });

  it("wraps piped help, and puts a long option on its own line", () => {
    const help = run("serve", "--help");

    expect(help).toMatch(/^ {2}--registry-mirror <\S+>\n {30,}\w/mu);
    expect(longLines(help)).toEqual([]);
  });

  it("lists the commands at the top level, and points to serve for its flags", () => {
    const help = run("--help");
    const topLevel = rows.filter(({ name }) => !name.includes(" "));

    for (const { command } of topLevel)
      expect(help).toContain(command.summary());
    expect(help).toContain("function-wasm serve --help");
    expect(help).not.toContain("--address");
    expect(longLines(help)).toEqual([]);
    expect(examplesIn(help)).not.toEqual([]);
    expect(examplesIn(help).flatMap(unknownOptions)).toEqual([]);
  });
});
