import { expect, it } from "vitest";

import { Backoff, causeOfSnapshotReason } from "../../src/engine/retry.js";

it.each([
  ["module", null, [Infinity]],
  ["transient", "team-a", [1, 2, 4, 8, 16, 32, 60, 60]],
  ["uncertain", null, [1, 8, 60, Infinity]],
  ["uncertain", "team-a", [Infinity]],
] as const)(
  "retries the cause %j for the tenant %j after %s minutes",
  (cause, tenant, want) => {
    const backoff = new Backoff({ nowMs: () => 0, monotonicMs: () => 0 });

    const minutes = want.map(() => {
      backoff.recordFailure(cause);
      return backoff.remainingMs(tenant) / 60_000;
    });

    expect(minutes).toEqual(want);
  },
);

it.each([
  [
    "cannot write the artifact: No space left on device (os error 28)",
    "transient",
  ],
  ["Resource temporarily unavailable (os error 11)", "uncertain"],
  ["it sends an HTTP request when it starts", "module"],
  [
    "an operation is denied when it starts: cannot write the artifact",
    "module",
  ],
])("gives the snapshot reason %j the cause %j", (reason, want) => {
  expect(causeOfSnapshotReason(reason, false)).toBe(want);
});

it("postpones a job by 30 s every time", () => {
  const backoff = new Backoff({ nowMs: () => 0, monotonicMs: () => 0 });

  backoff.postpone();
  backoff.postpone();

  expect(backoff.remainingMs("team-a")).toBe(30_000);
});
