import { ESLint, Linter } from "eslint";
import { beforeAll, describe, expect, it } from "vitest";

import { root } from "../support/committed-files.js";

/** One file from each group that has its own ESLint rules. */
const files = [
  "src/main.ts",
  "src/cli/serve.ts",
  "src/engine/engine.ts",
  "src/engine/native.ts",
  "src/loader/loader.ts",
  "scripts/setup.mjs",
  "scripts/docs.ts",
  "bench/main.ts",
  "test/tooling/lint.test.ts",
  "vitest.config.ts",
  "eslint.config.js",
];

describe.each(files)("tooling/lint of %s", (file) => {
  let restrictedSyntax: Linter.RuleEntry;
  beforeAll(async () => {
    const eslint = new ESLint({ cwd: root });
    const config = (await eslint.calculateConfigForFile(file)) as Linter.Config;
    restrictedSyntax = config.rules?.["no-restricted-syntax"] ?? "off";
  });

  function messagesFor(code: string): string[] {
    const rules = { "no-restricted-syntax": restrictedSyntax };
    return new Linter().verify(code, { rules }).map(({ message }) => message);
  }

  const refusal = expect.stringMatching(
    /the first guest trap would hang/,
  ) as unknown;
  const signals = ["SIGSEGV", "SIGILL", "SIGFPE", "SIGBUS"];
  const methods = [
    "on",
    "once",
    "addListener",
    "prependListener",
    "prependOnceListener",
  ];
  it.each(signals)(
    "refuses every method that adds a listener for %s",
    (signal) => {
      for (const method of methods) {
        expect(messagesFor(`process.${method}("${signal}", f);`)).toEqual([
          refusal,
        ]);
      }
    },
  );

  it.each([
    {
      name: "a quoted method",
      code: (s: string) => `process["on"]("${s}", f)`,
    },
    {
      name: "a template literal",
      code: (s: string) => `process.on(\`${s}\`, f)`,
    },
    { name: "an optional call", code: (s: string) => `process?.on("${s}", f)` },
    {
      name: "an alias",
      code: (s: string) => `const p = process; p.on("${s}")`,
    },
    {
      name: "a chained call",
      code: (s: string) => `process.on("SIGTERM", f).once("${s}", f)`,
    },
  ])("refuses a crash-signal listener added through $name", ({ code }) => {
    expect(messagesFor(code("SIGSEGV"))).toEqual([refusal]);
  });

  it.each([
    'process.on("SIGTERM", f);',
    'process.once("SIGINT", f);',
    'process.off("SIGSEGV", f);',
    'const crashed = signal === "SIGSEGV";',
  ])("allows `%s`", (code) => {
    expect(messagesFor(code)).toEqual([]);
  });

  if (!file.startsWith("src/")) return;

  it.each(["x = { ...{ a, b }, c };", "x = [...[a, b], c];", "f(...[a], b);"])(
    "refuses the literal spread in `%s`",
    (code) => {
      expect(messagesFor(code)).toEqual([
        expect.stringContaining("spreading a literal"),
      ]);
    },
  );

  it.each([
    "x = { ...(a && { a }) };",
    "x = [...(a ? [a] : [])];",
    "x = [...[a, b].map(f)];",
  ])("allows the spread in `%s`", (code) => {
    expect(messagesFor(code)).toEqual([]);
  });
});
