import { describe, expect, it } from "vitest";

import { root, textOf } from "../../support/committed-files.js";
import { project } from "../../support/harness/workspace.js";

const SUMMARY = `node "${root}/scripts/test-summary.mjs" .`;

const report = (passed, failures = [], files = []) => ({
  passed,
  failures,
  files,
});

describe("scripts/test-summary", () => {
  it("lists each kind of failure in a vitest run, and counts no skipped test", async () => {
    const { run } = project({
      stages: "fast 1 7\n",
      "vitest.config.mjs": `
        import { ciReporter } from "${root}/scripts/lib/ci-reporter.ts";
        export default { test: { globals: true, reporters: [ciReporter("fast.json")] } };`,
      "a.test.js": `
        it("passes", () => {
          Promise.reject(new Error("lost"));
          return new Promise((resolve) => setImmediate(resolve));
        });
        it.skip("is skipped", () => {});
        it("fails", () => Promise.reject(new Error("wrong\\nsecond line")));
        describe("a suite", () => {
          beforeAll(() => Promise.reject(new Error("no build")));
          it("never runs", () => {});
        });`,
      "b.test.js": 'throw new Error("does not load");',
    });
    await run(`node "${root}/node_modules/vitest/vitest.mjs" run`, 1);

    const output = await run(SUMMARY, 1);

    expect(output.match(/^failed: .*/gm).sort()).toEqual([
      "failed: fast: a.test.js: fails: wrong",
      "failed: fast: a.test.js: no build",
      "failed: fast: b.test.js: does not load",
      "failed: fast: unhandled error: lost",
    ]);
    expect(output).toMatch(/^ {2}a\.test\.js: \d+ s$/m);
    expect(output).toMatch(/\n1 passed, 4 failed\n$/);
  });

  it("prints the time and the five slowest files of a stage", async () => {
    const files = [3, 1, 20, 4, 5, 6].map((seconds) => ({
      name: `f${seconds}`,
      seconds,
    }));
    const { run } = project({
      stages: "fast 0 25\n",
      "fast.json": report(6, [], files),
    });

    expect(await run(SUMMARY)).toBe(
      "fast: 25 s\n  f20: 20 s\n  f6: 6 s\n  f5: 5 s\n  f4: 4 s\n  f3: 3 s\n6 passed, 0 failed\n",
    );
  });

  it.each([
    {
      name: "vitest fails outside any test",
      files: { stages: "fast 1 0", "fast.json": report(2) },
      want: /failed: fast: exit code 1: .*\n2 passed, 1 failed/,
    },
    {
      name: "vitest never ran",
      files: { stages: "fast 1 0" },
      want: /0 passed, 1 failed/,
    },
    {
      name: "a stage times out",
      files: { stages: "server 124 0" },
      want: /failed: server: timed out\n0 passed, 1 failed/,
    },
    {
      name: "two checks fail",
      files: { stages: "lint 1 0", "lint.failed": "Python\nshell scripts\n" },
      want: /failed: lint: shell scripts\n0 passed, 2 failed/,
    },
    {
      name: "a test fails in one of two Rust binaries",
      files: {
        stages: "native 1 0",
        "native.cargo":
          "test result: ok. 3 passed; 0 failed; 0 ignored\n" +
          "test clocks::advances ... FAILED\n" +
          "test result: FAILED. 2 passed; 1 failed; 0 ignored\n",
      },
      want: /failed: native: clocks::advances\n5 passed, 1 failed/,
    },
    {
      name: "the Rust tests do not compile",
      files: {
        stages: "native 1 0",
        "native.cargo": "error: could not compile",
      },
      want: /0 passed, 1 failed/,
    },
  ])("fails when $name", async ({ files, want }) => {
    expect(await project(files).run(SUMMARY, 1)).toMatch(want);
  });
});

describe.runIf(process.platform === "linux")(".ci/run", () => {
  /** The real script, with stages that only print their arguments. The lint stage fails. */
  async function runStages(names: string, want: number) {
    const { run } = project({
      ".ci/run": textOf(".ci/run"),
      ".ci/stage": 'echo "ran $*"; [[ $1 != lint ]]',
    });
    return await run(
      `ln -s "${root}/scripts" . && bash .ci/run ${names}`,
      want,
    );
  }

  it("runs only the named stages, after their setup", async () => {
    const output = await runStages("native demo", 0);

    expect(output.match(/(?<=^ran ).*/gm)).toEqual([
      "setup native demo",
      "native",
      "demo",
    ]);
  });

  it("runs every stage after one has failed, and then fails", async () => {
    const output = await runStages("", 1);

    expect(output.match(/^ran /gm)).toHaveLength(7);
    expect(output).toMatch(/failed: lint: .*\n0 passed, 1 failed\n$/);
  });

  it("refuses an unknown stage before it runs any", async () => {
    expect(await runStages("fast slow", 2)).toMatch(
      /^unknown stage "slow": expected any of lint native .*\n$/,
    );
  });
});
