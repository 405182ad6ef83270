import { describe, expect, it } from "vitest";

import { denialsOf } from "../../../src/engine/run/denials.js";
import { javaScriptFailure } from "../../../src/engine/run/javascript-failures.js";
import { failed, reportOf } from "../fixtures.js";

const LIMIT = "limits.memory is 64Mi";
const peakMemoryBytes = 48 * 1024 * 1024;
const EVENT_LOOP = "Error while (call) event loop error, but no exception";
const NO_PROMISE = "Exception while (call) unable to obtain call promise";
const REJECTIONS = "Additionally, some promises were rejected, but";

function afterTrap(...stderr: string[]) {
  const lines = stderr.map((message) => ({
    source: "stderr" as const,
    message,
    pairs: [],
  }));
  return javaScriptFailure(
    { ...failed("trap"), lines, peakMemoryBytes },
    LIMIT,
  );
}

describe("engine/run/javascript-failures", () => {
  it.each([
    [EVENT_LOOP, REJECTIONS],
    [
      "uncaught exception: out of memory",
      "Redirecting call to abort() to mozalloc_abort",
    ],
    ['"out of memory"', "Redirecting call to abort() to mozalloc_abort"],
    [NO_PROMISE, "uncaught exception: out of memory"],
  ])("names the heap after %s", (...stderr) => {
    expect(afterTrap(...stderr)?.reason).toContain("JavaScript heap");
  });

  it.each([
    "function 6895 < function 4583 < function 3806 < run",
    "function 7493 < function 5221 < function 4444 < run",
    "function 7290 < function 5168 < function 4448 < run",
  ])("names the heap after a trap without output in %s", (backtrace) => {
    const report = reportOf({
      failure: { kind: "trap", detail: "", backtrace },
    });

    expect(javaScriptFailure({ ...report, peakMemoryBytes }, LIMIT)?.code).toBe(
      "run-memory",
    );
  });

  it("keeps the rejection that may be why a promise never settles", () => {
    const rejection = "Promise rejected but never handled: no region";

    expect(afterTrap(EVENT_LOOP, REJECTIONS, rejection)).toMatchObject({
      reason: expect.stringContaining("never settles"),
      hasGuestText: true,
    });
  });

  it("ignores other failures", () => {
    expect(afterTrap("fatal error: out of memory")).toBeUndefined();
    expect(afterTrap(NO_PROMISE, "too much recursion")).toBeUndefined();
    expect(
      javaScriptFailure(
        { ...failed("guest", "out of memory"), peakMemoryBytes },
        LIMIT,
      ),
    ).toBeUndefined();
  });

  it.each([
    ["the function ran out of memory", 0, "JavaScript heap"],
    ["the function ran out of memory", 1, LIMIT],
    ["MemoryError", 0, LIMIT],
  ])(
    "explains the denial %j after %i refused allocations with %j",
    (reason, memoryDenials, want) => {
      const reportedDenials = [{ feature: "memory", reason }];

      const [denial] = denialsOf(
        { ...reportOf({ reportedDenials, memoryDenials }), peakMemoryBytes },
        LIMIT,
      );

      expect(denial?.summary).toContain(want);
    },
  );
});
