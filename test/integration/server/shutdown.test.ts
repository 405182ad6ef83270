import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { Client, credentials, status } from "@grpc/grpc-js";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";

import { runFunctionRequest } from "../../../bench/request.js";
import {
  startFunction,
  type ServerProcess,
} from "../../../bench/server-process.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { HOUR_MS } from "../../support/engine.js";
import { guest } from "../../support/guests.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";

const RUN_FUNCTION =
  "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction";

/** How a call ended: the messages of its results, or a gRPC status. */
type Ending = readonly string[] | status;

/** The built program, told to stop while a module spins in it. */
describe.concurrent("integration/server/shutdown", () => {
  let dir: string;
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), "shutdown-test-"));
    await mkdir(join(dir, "modules"));
    const spinning = await guest("hostile/loop-run");
    await writeFile(join(dir, "modules", "spin.wasm"), spinning);
  });
  afterAll(() => rm(dir, { recursive: true, force: true }));

  let caches = 0;
  function start(): Promise<ServerProcess> {
    return startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, `cache-${caches++}`),
      flags: ["--module-timeout", "1h"],
    });
  }

  async function call(
    { address }: ServerProcess,
    timeout: string,
    deadlineMs: number,
  ): Promise<Ending> {
    const client = new Client(address, credentials.createInsecure());
    const request = runFunctionRequest({ modulePath: "spin.wasm", timeout });
    try {
      return await new Promise<Ending>((resolve) => {
        client.makeUnaryRequest(
          RUN_FUNCTION,
          (bytes: Uint8Array) => Buffer.from(bytes),
          (bytes) => fromBinary(RunFunctionResponseSchema, bytes),
          request,
          { deadline: Date.now() + deadlineMs },
          (error, answer) => {
            if (error !== null) resolve(error.code);
            else resolve((answer?.results ?? []).map((each) => each.message));
          },
        );
      });
    } finally {
      client.close();
    }
  }

  /** Whether the run after the warm-up call has started. */
  async function isRunningSecond(server: ServerProcess): Promise<boolean> {
    const { metricsAddress } = await server.logged("listening");
    const response = await fetch(`http://${String(metricsAddress)}/metrics`);
    const page = readMetricsPage(await response.text());
    return (
      sampleOf(page, "function_wasm_module_queue_duration_seconds_count") === 2
    );
  }

  /** A server with a call that spins, and how both end after `signals` times SIGTERM. */
  async function stopWhileSpinning(
    bounds: { readonly timeout: string; readonly deadlineMs: number },
    signals = 1,
  ) {
    const server = await start();
    // Compiled before, so that the next one runs at once.
    await call(server, "10ms", HOUR_MS);
    let hasEnded = false;
    const answer = call(server, bounds.timeout, bounds.deadlineMs).finally(
      () => (hasEnded = true),
    );
    await vi.waitUntil(async () => hasEnded || (await isRunningSecond(server)));
    const signalledAtMs = performance.now();
    for (let i = 0; i < signals; i++) {
      process.kill(server.pid, "SIGTERM");
      // Two pending signals would be delivered as one.
      await server.logged("stopping");
    }
    const code = await server.ended;
    const tookMs = performance.now() - signalledAtMs;
    return { ending: await answer, code, tookMs };
  }

  it("answers the call under way, whose module is cut at its limit", async () => {
    const { ending, code } = await stopWhileSpinning({
      timeout: "4s",
      deadlineMs: HOUR_MS,
    });

    expect(ending).toEqual([
      expect.stringContaining("limits.timeout allows: 4000 ms"),
    ]);
    expect(code).toBe(0);
  });

  it("waits for no longer than its caller does", async () => {
    const { ending, code } = await stopWhileSpinning({
      timeout: "1h",
      deadlineMs: 3_000,
    });

    // The caller's own clock tells him, or the answer does: they run out together.
    expect([
      status.DEADLINE_EXCEEDED,
      [expect.stringContaining("the request's deadline passed")],
    ]).toContainEqual(ending);
    expect(code).toBe(0);
  });

  // unit/cli/serve.test.ts checks with a fake clock that it takes no longer.
  it("ends after 25 s, whatever runs", async () => {
    const { ending, code, tookMs } = await stopWhileSpinning({
      timeout: "1h",
      deadlineMs: HOUR_MS,
    });

    expect([status.CANCELLED, status.UNAVAILABLE]).toContain(ending);
    expect(code).toBe(0);
    expect(tookMs).toBeGreaterThan(24_900);
  });

  it("ends at once when told a second time", async () => {
    const { ending, code } = await stopWhileSpinning(
      { timeout: "1h", deadlineMs: HOUR_MS },
      2,
    );

    // The kernel resets the connection instead of closing it if the server left data unread.
    expect([status.UNAVAILABLE, status.INTERNAL]).toContain(ending);
    expect(code).toBe(1);
  });

  it("ends cleanly when nothing is under way", async () => {
    const server = await start();

    expect(await server.stop()).toBe(0);
  });
});
