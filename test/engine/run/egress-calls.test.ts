import { describe, expect, it, vi } from "vitest";

import { createEgressCalls } from "../../../src/engine/run/egress-calls.js";
import { fakeNative, settle } from "../fixtures.js";

const RUN = 1;
const REQUEST = 7;

/** Sends a POST of 300 bytes, to which the server responds with 20 bytes. */
async function post({ hasRunEnded }: { hasRunEnded: boolean }) {
  const onBodiesFreed = vi.fn();
  const calls = createEgressCalls(expect.unreachable, onBodiesFreed);
  const native = fakeNative({
    requestBody: (id) => calls.onEgress(RUN, id, 300),
    takeBody: () => !hasRunEnded,
    answer: vi.fn(),
  });
  let sentBytes: number | undefined;
  const egress = {
    async send({ body }) {
      sentBytes = (await body())?.length;
      const response = { status: 200, headers: [], body: new Uint8Array(20) };
      return { kind: "response", ...response };
    },
  };
  calls.open(RUN, native, egress, {});

  calls.onEgress(RUN, REQUEST, { method: "POST", hasBody: true });
  await settle();

  return { onBodiesFreed, sentBytes };
}

describe("engine/run/egress-calls", () => {
  it("reports the size of both bodies when a request completes", async () => {
    const { onBodiesFreed, sentBytes } = await post({ hasRunEnded: false });

    expect(sentBytes).toBe(300);
    expect(onBodiesFreed.mock.calls).toEqual([[320]]);
  });

  it("passes on no body if the run ended before the body was copied", async () => {
    const { sentBytes } = await post({ hasRunEnded: true });

    expect(sentBytes).toBeUndefined();
  });
});
