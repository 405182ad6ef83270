import { PassThrough } from "node:stream";

import { Client, credentials } from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { createMetrics } from "../../../../src/function/metrics/metrics.js";
import { createRequestMemory } from "../../../../src/function/server/request-memory.js";
import {
  startServer,
  type FunctionServer,
} from "../../../../src/function/server/server.js";
import { realClock, recordingLogger } from "../fixtures.js";

const METHOD = "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction";
const MB = 1_000_000;

/** Requests that are read and wait to be answered, by their first byte. */
const read = new Map<number, () => void>();
let onMemoryFreed = vi.fn<() => void>();
let log: ReturnType<typeof recordingLogger>;
let server: FunctionServer;
let client: Client;

beforeEach(async () => {
  // That of an earlier server may be called yet.
  onMemoryFreed = vi.fn<() => void>();
  log = recordingLogger();
  server = await startServer(
    {
      address: { host: "127.0.0.1", port: 0 },
      tlsCertsDir: null,
      maxReceiveBytes: 30 * MB,
      maxRequestMemoryBytes: 10 * MB,
      onMemoryFreed,
      maxConnectionAgeMs: 0,
      maxConnectionAgeGraceMs: 0,
      onTlsReload: () => undefined,
      onClientRefused: () => undefined,
    },
    (bytes) =>
      new Promise((resolve) => {
        read.set(bytes[0] ?? 0, () => {
          resolve({ kind: "response", bytes: bytes.subarray(0, 1) });
        });
      }),
    realClock,
    log.logger,
    createMetrics().grpc,
  );
  client = new Client(server.address, credentials.createInsecure(), {
    "grpc.use_local_subchannel_pool": 1,
  });
});
afterEach(async () => {
  client.close();
  await server.drain(0);
  read.clear();
});

/** Resolves to the first byte, which comes back. */
function call(first: number, bytes: number, deadlineMs = 20_000) {
  const request = Buffer.alloc(bytes);
  request[0] = first;
  return new Promise<number | undefined>((resolve, reject) => {
    client.makeUnaryRequest(
      METHOD,
      (value: Buffer) => value,
      (value) => value,
      request,
      { deadline: Date.now() + deadlineMs },
      (error, answer) => {
        if (error === null) resolve(answer?.[0]);
        else reject(error);
      },
    );
  });
}

const isRead = (...first: number[]) =>
  expect.poll(() => [...read.keys()].sort()).toEqual(first);

describe("function/server/request-memory", () => {
  it("reads large requests while there is room, the others in their order, and small ones always", async () => {
    const calls = [call(1, 6 * MB)];
    await isRead(1);
    calls.push(call(2, 6 * MB));
    calls.push(call(3, 3 * MB));
    calls.push(call(4, 1_000));
    await isRead(1, 4);

    read.get(1)?.();
    await isRead(1, 2, 3, 4);
    for (const answer of read.values()) answer();

    expect(await Promise.all(calls)).toEqual([1, 2, 3, 4]);
    expect(log.lines.filter(({ level }) => level === "warn")).toEqual([
      {
        level: "warn",
        message:
          "requests wait until others are answered, whose bytes take all of --max-request-memory",
        fields: { maxBytes: 10 * MB },
      },
    ]);
  });

  it("reads one that is larger than all of it when it is alone", async () => {
    const answered = call(1, 25 * MB);
    await isRead(1);
    read.get(1)?.();

    expect(await answered).toBe(1);
  });

  it("forgets a caller who goes away while he waits", async () => {
    const first = call(1, 9 * MB);
    await isRead(1);
    const gone = call(2, 9 * MB, 200);
    await expect(gone).rejects.toThrow("DEADLINE_EXCEEDED");
    const third = call(3, 9 * MB);

    read.get(1)?.();
    await isRead(1, 3);
    read.get(3)?.();

    expect(await Promise.all([first, third])).toEqual([1, 3]);
  });

  it("says when much memory is free, a second after the last large answer", async () => {
    const answered = call(1, 20 * MB);
    await isRead(1);
    read.get(1)?.();
    await answered;
    expect(onMemoryFreed).not.toHaveBeenCalled();

    await expect.poll(() => onMemoryFreed.mock.calls.length).toBe(1);
  });
});

describe("function/server/request-memory under steady traffic", () => {
  afterEach(() => vi.useRealTimers());

  it("reports freed memory once after a burst, while another request is in progress", () => {
    vi.useFakeTimers();
    const onQuiet = vi.fn<() => void>();
    const memory = createRequestMemory({
      maxBytes: 500 * MB,
      maxRequestBytes: 4 * MB,
      onWait: () => undefined,
      onQuiet,
    });
    const begin = () => {
      const stream = new PassThrough();
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(3 * MB, 1);
      memory.admit(stream);
      stream.emit("data", prefix);
      return stream;
    };
    const steadyTraffic = () => {
      for (let turn = 0; turn < 50; turn++) {
        begin().emit("close");
        vi.advanceTimersByTime(100);
      }
    };
    begin();
    steadyTraffic();
    expect(onQuiet).not.toHaveBeenCalled();

    for (const stream of Array.from({ length: 50 }, begin))
      stream.emit("close");
    steadyTraffic();

    expect(onQuiet).toHaveBeenCalledOnce();
  });
});
