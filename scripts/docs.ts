// Writes docs/flags.md from the flag table: `npm run docs`.
import { writeFileSync } from "node:fs";

import { format } from "prettier";

import { flags, type Flag, type FlagName } from "../src/config/flags.js";
import {
  unsupportedFlags,
  type UnsupportedFlag,
} from "../src/config/unsupported-flags.js";
import { commandFlags, type CommandFlags } from "../src/config/flag-groups.js";

const file = new URL("../docs/flags.md", import.meta.url);
writeFileSync(
  file,
  await format(flagsPage(flags, unsupportedFlags), { parser: "markdown" }),
);

function flagsPage(
  table: readonly Flag[],
  unsupported: readonly UnsupportedFlag[],
): string {
  const groups = [...new Set(table.map((flag) => flag.group))].sort();
  const sections = groups.map((group) =>
    [
      `## ${group}`,
      "",
      "| flag | environment | default | |",
      "| --- | --- | --- | --- |",
      ...table.filter((flag) => flag.group === group).map(row),
    ].join("\n"),
  );
  return [
    "<!-- Written by `npm run docs` from src/config/flags.ts and src/config/unsupported-flags.ts: change it there. -->",
    "# Flags of `serve`",
    "A flag wins over its environment variable, and that over the default. A value that cannot be " +
      "read stops the start and names the flag.",
    "A switch is a flag that is shown without a value. `--debug` and `--debug=true` turn it on, " +
      "`--no-debug` and `--debug=false` off, and the last one given wins. The next argument is never its " +
      "value. Its variable is `true` or `false`; like after `=`, `1`, `t`, `0`, `f` and capitals will do.",
    "A size is a whole number of MB (1024² bytes) or KB (1024 bytes), whichever the flag has, or a " +
      "Kubernetes quantity with a suffix: `--max-module-size=64`, `64Mi` and `0.0625Gi` are the same. " +
      "Other numbers without a suffix, such as `1.5` and `1e3`, are refused.",
    ...sections,
    "## Flags of other commands",
    "Other commands accept some of these flags, with the same defaults; `--help` lists them. They also read " +
      "the flags' environment variables, except in two cases:",
    [
      `- ${ignoringEnv("cosign-key")} take the signature and signed-manifest flags from the command line only. In a CI job, \`COSIGN_KEY\` is often a private signing key.`,
      `- ${ignoringEnv("registry-mirror")} take the mirror flags from the command line only. Their results are pinned or published, and a mirror's tags may be stale.`,
    ].join("\n"),
    "## Flags of other systems",
    "Other function-wasms have these: `--network` the one in Go, the rest the one in Rust. They stop the " +
      "start, by flag or variable, rather than do nothing, unless they have a value that asks for no more " +
      "than there is.",
    [
      "| flag | environment | accepted | why all else is refused |",
      "| --- | --- | --- | --- |",
      ...unsupported.map(unsupportedRow),
    ].join("\n"),
  ].join("\n\n");
}

/** The commands that accept a flag but ignore its environment variable. */
function ignoringEnv(flag: FlagName): string {
  const names = Object.entries<CommandFlags>(commandFlags)
    .filter(([, { commandLineOnly }]) => commandLineOnly?.includes(flag))
    .map(([name]) => `\`${name}\``);
  return new Intl.ListFormat("en-GB").format(names);
}

function unsupportedRow({ name, env, off, why }: UnsupportedFlag): string {
  const code = (text: string | null) => (text === null ? "" : `\`${text}\``);
  return `| \`--${name}\` | ${code(env)} | ${code(off)} | ${why} |`;
}

function row(flag: Flag): string {
  const value = flag.unit === null ? "" : ` <${flag.unit}>`;
  const short = flag.short === undefined ? "" : `\`-${flag.short}\`, `;
  const other = flag.alias === undefined ? "" : `, \`--${flag.alias}\``;
  const cells = [
    `${short}\`--${flag.name}${value}\`${other}`,
    `\`${flag.env}\``,
    flag.default === null ? "unset" : `\`${flag.default}\``,
    flag.help,
  ];
  return `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
}
