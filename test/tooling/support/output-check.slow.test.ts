import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  problemsIn,
  readRecorded,
  type RecordedOutput,
} from "../../support/output/output-check.js";
import { root } from "../../support/committed-files.js";
import { runCommand } from "../../support/harness/command.js";

let dir: string;
beforeEach(() => {
  // Inside the repository, so that vitest can be resolved.
  mkdirSync(join(root, "build"), { recursive: true });
  dir = mkdtempSync(join(root, "build/output-check-"));
});
afterEach(() => {
  rmSync(dir, { recursive: true, force: true });
});

function recorded(
  kind: RecordedOutput["kind"],
  output = "fine\n",
  testFile = "a.test.ts",
): RecordedOutput {
  return { kind, testFile, bytes: Buffer.from(output) };
}

const everyKind = (["process", "log", "command", "page"] as const).map((kind) =>
  recorded(kind),
);
const whole = { testFiles: ["a.test.ts"], isWhole: true };

describe("support/output-check problemsIn", () => {
  it("accepts a full run that recorded every kind of output", () => {
    expect(problemsIn(everyKind, whole)).toEqual([]);
  });

  it("reports each secret's location, and masks it and nearby secrets", () => {
    const base64 = Buffer.from("u:hunter2").toString("base64");
    const output = [
      recorded("log", `${"x".repeat(200)}"p":"hunter2"${"y".repeat(200)}`),
      recorded("page", `${base64} HUNTER2\n`, "b.test.ts"),
    ];

    expect(problemsIn(output, { testFiles: [], isWhole: false })).toEqual([
      `planted secret (as text) in the output of a.test.ts (log): ${"x".repeat(75)}"p":"***"${"y".repeat(79)}`,
      "planted secret (as base64) in the output of b.test.ts (page): dTp*** *** ",
      "planted secret (as text) in the output of b.test.ts (page): dTp*** *** ",
    ]);
  });

  it("does not list more than 20 secrets", () => {
    const output = [recorded("process", "hunter2\n".repeat(1000))];

    const problems = problemsIn(output, { testFiles: [], isWhole: false });

    expect(problems).toHaveLength(21);
    expect(problems.at(-1)).toBe("980 more planted secrets");
  });

  it("reports a test file without recorded output", () => {
    const run = { testFiles: ["a.test.ts", "b.test.ts"], isWhole: false };

    expect(problemsIn([recorded("process", "")], run)).toEqual([
      "b.test.ts ran without record-output.ts: no output was recorded",
    ]);
  });

  it.each(["process", "log", "command", "page"] as const)(
    "requires recorded %s output only in a full run",
    (kind) => {
      const others = everyKind.filter((each) => each.kind !== kind);
      const started = recorded("process", "");

      expect(problemsIn([...others, started], whole)).toEqual([
        `the suite recorded no output of the kind "${kind}"`,
      ]);
      expect(
        problemsIn([...others, started], { ...whole, isWhole: false }),
      ).toEqual([]);
    },
  );
});

describe("support/output-check readRecorded", () => {
  it("splits one process's output by test file", () => {
    writeFileSync(
      join(dir, "7.log"),
      "\n\0test file: a.test.ts\none\ntwo\n\n\0test file: b.test.ts\nthree\n",
    );

    const found = readRecorded(dir).map(({ bytes, ...rest }) => ({
      ...rest,
      text: bytes.toString(),
    }));

    expect(found).toEqual([
      { testFile: "a.test.ts", kind: "log", text: "one\ntwo\n" },
      { testFile: "b.test.ts", kind: "log", text: "three\n" },
    ]);
  });
});

/** Runs vitest as the repository does, on test files that each have one test. */
async function runSuite(
  bodies: Readonly<Record<string, string>>,
  ...args: string[]
): Promise<{ code: number | null; output: string }> {
  const support = (name: string) => join(root, "test/support/output", name);
  const config = {
    setupFiles: [support("record-output.ts")],
    globalSetup: [support("output-check.ts")],
    reporters: ["dot"],
    pool: "forks",
    isolate: false,
    maxWorkers: 1,
  };
  writeFileSync(
    join(dir, "vitest.config.js"),
    `export default { test: ${JSON.stringify(config)} };`,
  );
  for (const [name, body] of Object.entries(bodies)) {
    writeFileSync(
      join(dir, `${name}.test.ts`),
      `import { spawnSync } from "node:child_process";
       import { it } from "vitest";
       it("is a test", async () => { ${body} });`,
    );
  }
  const { code, stdout, stderr } = await runCommand(
    [
      process.execPath,
      join(root, "node_modules/vitest/vitest.mjs"),
      "run",
      ...args,
    ],
    { cwd: dir, env: process.env },
  );
  return { code, output: stdout + stderr };
}

/** Code that starts a program which prints `words`. */
function printing(words: string): string {
  const program = JSON.stringify(`console.error(${JSON.stringify(words)})`);
  return `spawnSync(process.execPath, ["--eval", ${program}]);`;
}

const fine = printing("fine");
const fails = "throw new Error('no');";
const isNotHandled = `
  void Promise.reject(new Error("not handled"));
  await new Promise((resolve) => setImmediate(resolve));`;

describe("support/output-check in a run of vitest", () => {
  it("fails a full run of passing tests for a leaked secret and for missing log output", async () => {
    const bodies = { a: printing("password hunter2"), b: fine };

    const { code, output } = await runSuite(bodies);

    expect(output).toMatch(/2 passed/);
    expect(output).toContain(
      "planted secret (as text) in the output of a.test.ts (process): password *** ",
    );
    expect(output).toContain('recorded no output of the kind "log"');
    expect(output).not.toContain("hunter2");
    expect(code).toBe(1);
  });

  it("passes a partial run without secrets", async () => {
    const { code, output } = await runSuite({ a: fine, b: fine }, "a");

    expect(output).toMatch(/1 passed/);
    expect(code, output).toBe(0);
  });

  it.each([
    { name: "a failing test", a: fails },
    { name: "an unhandled rejection", a: isNotHandled },
  ])("keeps the failing exit code for $name", async ({ a }) => {
    const { code, output } = await runSuite({ a, b: fine }, "a");

    expect(code, output).toBe(1);
  });
});
