import { describe, expect, it } from "vitest";

import { committedFiles, textOf } from "../support/committed-files.js";

interface Rule {
  name: string;
  reason: string;
  pattern: RegExp;
  /** A line that must match the pattern, which proves that the rule works. */
  example: string;
  in?: RegExp;
}

const rules: Rule[] = [
  {
    name: "a machine-specific path",
    reason: "it does not exist on other machines",
    // A module's HOME is that of the user nonroot on every machine.
    pattern: /(?<![\w.])\/(?:work|root|Users|home\/(?!nonroot\/)\w+)\//,
    example: ["", "home", "me", "src"].join("/"),
  },
  {
    name: "a package registry hostname",
    reason: "user configuration selects the registry",
    pattern:
      /registry\.(?:npmjs\.org|yarnpkg\.com)|(?:index|static)\.crates\.io|proxy\.golang\.org|deb\.debian\.org/,
    example: ["https://registry", "npmjs", "org/x"].join("."),
  },
  {
    name: "a crash-signal handler",
    reason:
      "it would replace the wasmtime handler, and the first trap would hang",
    pattern:
      /\.(?:on|once|(?:prepend)?\w*[lL]istener)\(\s*["'`]SIG(?:SEGV|ILL|FPE|BUS)/,
    example: ["process.on('SIG", "SEGV', f)"].join(""),
    in: /\.[cm]?[jt]sx?$/,
  },
  {
    name: "a suppression without a reason",
    reason: "readers cannot tell whether it is still needed",
    pattern: /(?:eslint-disable(?!.* -- )|@ts-(?:ignore|nocheck))/,
    example: ["// eslint", "disable-next-line no-console"].join("-"),
    in: /^(?:src\/(?!gen\/)|bench\/|scripts\/|test\/).*\.[cm]?[jt]s$/,
  },
  {
    name: "a registry address in an npm lock file",
    reason: "installing would bypass the configured registry",
    pattern: /"resolved": "(?!file:)/,
    example: ["", "resolved", ": ", "https://example.test/x.tgz"].join(`"`),
    in: /(?:^|\/)package-lock\.json$/,
  },
];

describe("tooling/committed-files", () => {
  it.each(rules)("no file contains $name, because $reason", (rule) => {
    const found = committedFiles()
      .filter((file) => rule.in?.test(file) ?? isText(file))
      .flatMap((file) =>
        textOf(file)
          .split("\n")
          .map((line, index) => ({ line, where: `${file}:${index + 1}` })),
      )
      .filter(({ line }) => rule.pattern.test(line))
      .map(({ line, where }) => `${where}: ${line.trim().slice(0, 120)}`);

    expect(found).toEqual([]);
  });

  it.each(rules)("the pattern detects $name", (rule) => {
    expect(rule.example).toMatch(rule.pattern);
  });
});

function isText(file: string): boolean {
  return !/\.(?:wasm|png|gz|tar|zst)$/.test(file);
}
