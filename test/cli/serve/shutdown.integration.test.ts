import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { beforeAll, describe, expect, it, vi } from "vitest";

import { runFunctionRequest } from "../../../bench/request.js";
import {
  startFunction,
  type ServerProcess,
} from "../../support/harness/server.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { HOUR_MS } from "../../support/engine.js";
import { guest } from "../../support/guests.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import { tempDir } from "../../support/harness/workspace.js";
import { connectFunction } from "../../support/harness/client.js";

/**
 * Preloaded into a server: a 25 s timer fires after 2 s, and the monotonic clock then skips the other
 * 23 s. Other timers are unchanged.
 */
const FAST_FORWARD = `
import timers from "node:timers/promises";
import { syncBuiltinESMExports } from "node:module";
const { setTimeout } = timers;
const now = performance.now.bind(performance);
timers.setTimeout = async (ms, ...rest) => {
  if (ms !== 25_000) return await setTimeout(ms, ...rest);
  await setTimeout(2_000, ...rest);
  performance.now = () => now() + 23_000;
  console.error(JSON.stringify({ msg: "25 s passed" }));
};
syncBuiltinESMExports();`;

/** A call's outcome: its result messages, or a gRPC status. */
type Ending = readonly string[] | status;

/** Sends SIGTERM to the built program while a module loops forever. */
describe.concurrent("cli/serve/shutdown", () => {
  let dir: string;
  beforeAll(async () => {
    dir = tempDir();
    await mkdir(join(dir, "modules"));
    const spinning = await guest("hostile/loop-run");
    await writeFile(join(dir, "modules", "spin.wasm"), spinning);
    await writeFile(join(dir, "fast-forward.mjs"), FAST_FORWARD);
  });

  let caches = 0;
  function start(...nodeFlags: string[]): Promise<ServerProcess> {
    return startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, `cache-${caches++}`),
      flags: ["--module-timeout", "1h"],
      nodeFlags,
    });
  }

  const startFastForwarded = () =>
    start(`--import=${join(dir, "fast-forward.mjs")}`);

  async function call(
    { address }: ServerProcess,
    timeout: string,
    deadlineMs: number,
  ): Promise<Ending> {
    const client = connectFunction(address);
    const request = runFunctionRequest({ modulePath: "spin.wasm", timeout });
    try {
      const response = await client.call(request, { deadlineMs });
      const { results } = fromBinary(RunFunctionResponseSchema, response);
      return results.map(({ message }) => message);
    } catch (thrown) {
      return thrown.code;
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

  /**
   * Starts a looping call, sends SIGTERM `signals` times, and returns the call's outcome and the
   * exit code.
   */
  async function stopWhileSpinning(
    bounds: { readonly timeout: string; readonly deadlineMs: number },
    signals = 1,
    startServer = start,
  ) {
    const server = await startServer();
    // Warm up, so that the next call does not wait for a compile.
    await call(server, "10ms", HOUR_MS);
    let hasEnded = false;
    const response = call(server, bounds.timeout, bounds.deadlineMs).finally(
      () => (hasEnded = true),
    );
    await vi.waitUntil(async () => hasEnded || (await isRunningSecond(server)));

    for (let i = 0; i < signals; i++) {
      process.kill(server.pid, "SIGTERM");
      // Two pending signals would be delivered as one.
      await server.logged("stopping");
    }
    const code = await server.ended;

    return { ending: await response, code, server };
  }

  it("waits for a call in progress until its module times out", async () => {
    const { ending, code } = await stopWhileSpinning({
      timeout: "4s",
      deadlineMs: HOUR_MS,
    });

    expect(ending).toEqual([
      expect.stringContaining("limits.timeout allows: 4s"),
    ]);
    expect(code).toBe(0);
  });

  it("waits for a call only until its deadline", async () => {
    const { ending, code } = await stopWhileSpinning({
      timeout: "1h",
      deadlineMs: 3_000,
    });

    // The client's deadline and the server's response race, so either can win.
    expect([
      status.DEADLINE_EXCEEDED,
      [expect.stringContaining("the request's deadline passed")],
    ]).toContainEqual(ending);
    expect(code).toBe(0);
  });

  // serve.slow.test.ts checks the upper bound with a fake clock.
  it("cancels the remaining calls and exits after 25 s", async () => {
    const { ending, code, server } = await stopWhileSpinning(
      { timeout: "1h", deadlineMs: HOUR_MS },
      1,
      startFastForwarded,
    );

    expect([status.CANCELLED, status.UNAVAILABLE]).toContain(ending);
    expect(code).toBe(0);
    await server.logged("25 s passed");
  });

  it("exits immediately on a second SIGTERM", async () => {
    const { ending, code } = await stopWhileSpinning(
      { timeout: "1h", deadlineMs: HOUR_MS },
      2,
    );

    // The kernel resets the connection instead of closing it if the server left data unread.
    expect([status.UNAVAILABLE, status.INTERNAL]).toContain(ending);
    expect(code).toBe(1);
  });

  it("exits with 0 when no call is in progress", async () => {
    const server = await start();

    expect(await server.stop()).toBe(0);
  });
});
