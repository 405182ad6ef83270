/** A run's logger holds its whole request, which nothing is charged for after the run. */
import { getEventListeners } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";

import { describe, expect, it, onTestFinished } from "vitest";

import { createEgress } from "../../src/egress/index.js";
import { withConnectTimeout } from "../../src/egress/timeouts.js";
import { realClock, recordingMetrics } from "../function/fixtures.js";
import { usedBytes } from "../support/heap.js";
import { useRigs } from "./rig.js";

const rigs = useRigs();

/** Sends a request in a run that then ends, and returns weak references to what it used. */
async function runOnce(egress, host: string, port: number, endsEarly: boolean) {
  const logger = { info: () => undefined };
  const headers = [["x-large", "value"]];
  const controller = new AbortController();
  const url = `http://${host}:${port}/`;
  const sending = egress
    .open({
      rules: [{ host, port, scheme: "http", methods: ["GET"], pathPrefix: "" }],
      dial: { forbid: [], permit: [{ cidr: "127.0.0.0/8", rule: "test" }] },
      digest: "digest",
      dnsKey: "key",
      isTenant: true,
      logger,
    })
    .send(
      { method: "GET", url, headers, body: new Uint8Array() },
      controller.signal,
      () => true,
    );
  if (endsEarly) {
    await nextTurn();
    controller.abort();
  }
  const { kind } = await sending;
  return { kind, logger: new WeakRef(logger), headers: new WeakRef(headers) };
}

function openEgress(options = {}) {
  const egress = createEgress({
    clock: realClock,
    metrics: recordingMetrics(),
    maxRequests: 16,
    ratePerMinute: 0,
    rateBurst: 0,
    ...options,
  });
  onTestFinished(() => egress.close());
  return egress;
}

async function collectGarbage(): Promise<void> {
  await nextTurn();
  usedBytes();
}

describe("egress after a run has ended", () => {
  it("does not keep its logger through a pooled connection", async () => {
    const port = await rigs.servers.http((_, response) => response.end("ok"));

    const run = await runOnce(openEgress(), "127.0.0.1", port, false);
    await collectGarbage();

    expect(run.kind).toBe("response");
    expect(run.logger.deref()).toBeUndefined();
  });

  it("keeps neither its logger nor its request through a pending DNS lookup", async () => {
    const lookups = [];
    const findAddresses = () => new Promise((resolve) => lookups.push(resolve));

    const run = await runOnce(
      openEgress({ findAddresses }),
      "api.test",
      80,
      true,
    );
    await collectGarbage();

    expect(lookups).toHaveLength(1);
    expect(run.logger.deref()).toBeUndefined();
    expect(run.headers.deref()).toBeUndefined();
  });

  it("leaves no listener of a connect timeout, and keeps no signal that has one", async () => {
    const { signal } = new AbortController();

    const inner = await withConnectTimeout(60_000, signal, (either) => {
      // Like a handshake that never ends.
      either.addEventListener("abort", () => undefined);
      return Promise.resolve(new WeakRef(either));
    });
    expect(getEventListeners(inner.deref(), "abort")).toHaveLength(1);
    await collectGarbage();

    expect(getEventListeners(signal, "abort")).toEqual([]);
    expect(inner.deref()).toBeUndefined();
  });
});
