import { describe, expect, it, onTestFinished, vi } from "vitest";

import { createRequestScope } from "../../src/common/request-scope.js";
import { tagged } from "./loading.js";
import { createRig, failureOf } from "./pulling.js";

function blockEventLoop(durationMs) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}

describe("loader: deadlines", () => {
  it("reports the pending download, not the cache volume, after an event loop stall", async () => {
    const rig = createRig();
    const registry = await rig.registry();
    registry.intercept(() => new Promise(() => undefined));
    const { loader } = rig.loader();
    const now = vi.spyOn(performance, "now").mockReturnValue(0);
    onTestFinished(() => {
      now.mockRestore();
    });
    const resolveWithin = (deadlineAtMs) =>
      failureOf(
        loader.resolve(
          tagged(`${registry.authority}/a/b:v1`),
          { credentialOf: () => null, redirectPolicy: null },
          createRequestScope({ deadlineAtMs }),
        ),
      );

    // Node.js runs overdue timers of one duration together. The second request's grace period
    // ends after 120 ms, so that timer runs with the first request's deadline, before its own.
    const first = resolveWithin(120);
    await new Promise(setImmediate);
    blockEventLoop(50);
    const second = resolveWithin(100);
    await new Promise(setImmediate);
    blockEventLoop(150);

    for (const { message } of await Promise.all([first, second]))
      expect(message).toContain("it is still being fetched");
  });
});
