import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { createMetrics } from "../../../src/function/metrics/metrics.js";
import { createRequestMemory } from "../../../src/function/server/request-memory.js";
import {
  startServer,
  type FunctionServer,
} from "../../../src/function/server/server.js";
import { realClock, recordingLogger } from "../fixtures.js";
import {
  connectFunction,
  type FunctionClient,
} from "../../support/harness/client.js";

const MB = 1_000_000;

/**
 * Maps the first byte of each request that the server has read to a function that sends its
 * response.
 */
const read = new Map();
let onMemoryFreed = vi.fn();
let runQueued = vi.fn();
let memory;
let log: ReturnType<typeof recordingLogger>;
let server: FunctionServer;
let client: FunctionClient;

beforeEach(async () => {
  // Use a new mock, because an earlier server may still call the old one.
  onMemoryFreed = vi.fn();
  runQueued = vi.fn();
  log = recordingLogger();
  memory = createRequestMemory(
    { maxReceiveBytes: 30 * MB, maxRequestMemoryBytes: 10 * MB },
    realClock,
    log.logger,
    { runQueued },
  );
  server = await startServer(
    {
      address: { host: "127.0.0.1", port: 0 },
      tlsCertsDir: null,
      maxReceiveBytes: 30 * MB,
      requestMemory: memory,
      onMemoryFreed,
      maxConnectionAgeMs: 0,
      maxConnectionAgeGraceMs: 0,
      onTlsReload: () => undefined,
      onClientRefused: () => undefined,
    },
    (bytes) =>
      new Promise((resolve) => {
        read.set(bytes[0] ?? 0, (responseBytes = 1) => {
          const onSent = memory.charge(responseBytes);
          const response = Buffer.alloc(responseBytes, bytes[0]);
          resolve({ kind: "response", bytes: response, onSent });
        });
      }),
    realClock,
    log.logger,
    createMetrics().grpc,
  );
  client = connectFunction(server.address);
});
afterEach(async () => {
  client.close();
  await server.drain(0);
  read.clear();
});

/** Sends a request and resolves to its first byte, which the server echoes. */
function call(first: number, bytes: number, deadlineMs = 20_000) {
  const request = Buffer.alloc(bytes);
  request[0] = first;
  return client.call(request, { deadlineMs }).then((response) => response[0]);
}

const expectRead = (...first: number[]) =>
  expect.poll(() => [...read.keys()].sort()).toEqual(first);

describe("function/server/request-memory", () => {
  it("queues large requests in order when memory is full, and never queues small ones", async () => {
    const calls = [call(1, 6 * MB)];
    await expectRead(1);
    calls.push(call(2, 6 * MB));
    calls.push(call(3, 3 * MB));
    calls.push(call(4, 250_000));
    await expectRead(1, 4);

    read.get(1)?.();
    await expectRead(1, 2, 3, 4);
    for (const response of read.values()) response();

    expect(await Promise.all(calls)).toEqual([1, 2, 3, 4]);
    expect(runQueued).toHaveBeenCalledTimes(2);
    expect(log.lines.filter(({ level }) => level === "warn")).toEqual([
      {
        level: "warn",
        message:
          "requests are waiting because --max-request-memory is exhausted",
        fields: { maxBytes: 10 * MB },
      },
    ]);
  });

  it("reads a request larger than the limit when no other is in progress", async () => {
    const responded = call(1, 25 * MB);
    await expectRead(1);
    read.get(1)?.();

    expect(await responded).toBe(1);
  });

  it("removes a queued request when its caller times out", async () => {
    const first = call(1, 9 * MB);
    await expectRead(1);
    const gone = call(2, 9 * MB, 200);
    await expect(gone).rejects.toThrow("DEADLINE_EXCEEDED");
    const third = call(3, 9 * MB);

    read.get(1)?.();
    await expectRead(1, 3);
    read.get(3)?.();

    expect(await Promise.all([first, third])).toEqual([1, 3]);
  });

  it("reads a smaller request after one of many large ones", async () => {
    const calls = [call(1, 9 * MB)];
    await expectRead(1);
    for (const first of [2, 3, 4]) calls.push(call(first, 9 * MB));
    calls.push(call(5, MB / 2));
    // A small request is read immediately, so those before it have been queued.
    calls.push(call(6, 1));
    await expectRead(1, 6);

    read.get(1)();

    await expectRead(1, 2, 5, 6);
    client.close();
    await server.drain(0);
    await Promise.allSettled(calls);
  });

  it("holds a response's charge until it has been sent, and reports the freed bytes", async () => {
    const release = memory.charge(8 * MB);
    const responded = call(1, 1_000);
    await expectRead(1);

    read.get(1)(3 * MB);
    expect(memory.isExceeded()).toBe(true);
    await responded;

    await expect.poll(() => memory.isExceeded()).toBe(false);
    expect(onMemoryFreed.mock.calls).toEqual([[3 * MB + 1_000]]);
    release();
  });

  it("releases the charge of a response whose caller has gone", async () => {
    const gone = call(1, 1_000, 200);
    await expectRead(1);
    await expect(gone).rejects.toThrow("DEADLINE_EXCEEDED");

    read.get(1)(11 * MB);

    await expect.poll(() => memory.isExceeded()).toBe(false);
  });
});
