import { once } from "node:events";
import { mkdir, writeFile } from "node:fs/promises";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { describe, expect, it, onTestFinished } from "vitest";

import { createMetrics } from "../../../src/function/metrics/metrics.js";
import { startServer } from "../../../src/function/server/server.js";
import type { ModuleHandle } from "../../../src/common/ports.js";
import { clock, HOUR_MS, MiB, startEngine } from "../../support/engine.js";
import { guest } from "../../support/guests.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import {
  fakeLoader,
  pipelineAround,
  recordingLogger,
  testAdmission,
} from "../fixtures.js";
import {
  connect as connectCaller,
  type Caller,
} from "../../support/harness/steps.js";
import { usePrograms } from "../../support/harness/programs.js";

const modules = [
  ["spin.wasm", "hostile/loop-run"],
  ["hello.wasm", "v1/hello"],
] as const;

/** Tests a caller that disconnects while its module loops forever in the only run slot. */
describe("function/server/vanished-callers", () => {
  const programs = usePrograms("suite");

  it("cancels a run when its connection silently drops all traffic", async () => {
    const { address, running } = await serveWithKeepalive(200, 3_000);
    const relay = await startRelay(address);
    spin(relay.address);
    await expect.poll(running).toBe(1);
    // Wait past the keepalive timeout: a live client acknowledges pings, so the run continues.
    await delay(4_000);
    expect(await running()).toBe(1);

    relay.cut();

    await expect.poll(running).toBe(0);
    expect(await greetingOf(callerOf(address))).toEqual(["hello world"]);
  });

  it("cancels a run when its connection is reset", async () => {
    const moduleDir = join(programs.dir(), "modules");
    await mkdir(moduleDir);
    for (const [path, name] of modules)
      await writeFile(join(moduleDir, path), await guest(name));
    const program = await programs.start([
      "--module-dir",
      moduleDir,
      "--module-timeout",
      "5m",
      "--max-concurrent-runs",
      "1",
    ]);
    const [listening] = program.lines("listening");
    const running = async () => {
      const url = `http://${String(listening?.["metricsAddress"])}/metrics`;
      return runsIn(await (await fetch(url)).text());
    };
    const relay = await startRelay(String(listening?.["address"]));
    spin(relay.address);
    await expect.poll(running).toBe(1);
    // The run must not end by itself.
    await delay(500);
    expect(await running()).toBe(1);

    relay.reset();

    await expect.poll(running).toBe(0);
    expect(await greetingOf(program)).toEqual(["hello world"]);
  });

  /** Starts a server with a real one-slot engine and short keepalive settings. */
  async function serveWithKeepalive(
    keepaliveTimeMs: number,
    keepaliveTimeoutMs: number,
  ) {
    const { metrics, grpc, exposition } = createMetrics();
    const engine = await startEngine({ metrics, maxConcurrentRuns: 1 });
    onTestFinished(() => engine.close());
    const found = new Map<string, ModuleHandle>();
    for (const [path, name] of modules)
      found.set(path, await engine.write(await guest(name)));
    const { logger } = recordingLogger();
    const runFunction = pipelineAround(engine.engine, {
      metrics,
      logger,
      loader: {
        ...fakeLoader(),
        resolve(source) {
          const path = source.type === "Path" ? source.path : "";
          const module = found.get(path);
          if (module === undefined) throw new Error(`no module ${path}`);
          return Promise.resolve({
            module,
            imageDigest: null,
            warning: null,
            readModuleManifest: () => Promise.resolve(null),
          });
        },
      },
      admission: testAdmission({
        ceilings: {
          timeoutMs: 300_000,
          timeoutText: "5m",
          memoryBytes: 64 * MiB,
          memoryText: "64Mi",
          moduleDirSet: true,
          allowUnpinnedTags: false,
        },
      }),
    });
    const server = await startServer(
      {
        address: { host: "127.0.0.1", port: 0 },
        tlsCertsDir: null,
        maxReceiveBytes: 4 * MiB,
        requestMemory: { admit: () => undefined },
        onMemoryFreed: () => undefined,
        maxConnectionAgeMs: 0,
        maxConnectionAgeGraceMs: 0,
        onTlsReload: () => undefined,
        onClientRefused: () => undefined,
        keepaliveTimeMs,
        keepaliveTimeoutMs,
      },
      runFunction,
      clock,
      logger,
      grpc,
    );
    onTestFinished(() => server.drain(0));
    return {
      address: server.address,
      running: async () => runsIn((await exposition(undefined)).body),
    };
  }

  function callerOf(address: string): Caller {
    const caller = connectCaller(address);
    onTestFinished(() => caller.close());
    return caller;
  }

  /** Calls a module that never returns, without waiting for the response. */
  function spin(address: string): void {
    const module = { type: "Path", path: "spin.wasm" };
    void callerOf(address)
      .call({ module }, HOUR_MS)
      .catch(() => undefined);
  }

  async function greetingOf(caller: Caller): Promise<readonly string[]> {
    const module = { type: "Path", path: "hello.wasm" };
    return (await caller.call({ module })).messages;
  }
});

function runsIn(page: string): number | undefined {
  return sampleOf(readMetricsPage(page), "function_wasm_module_runs_in_flight");
}

/** A TCP relay that simulates network failures. */
interface Relay {
  /** `host:port` */
  readonly address: string;
  /** Drops all traffic without notifying either side. */
  cut(): void;
  /** Resets the connection on both sides. */
  reset(): void;
}

async function startRelay(to: string): Promise<Relay> {
  const [host = "", port = ""] = to.split(":");
  const sockets: Socket[] = [];
  const server = createServer((near) => {
    const far = connect({ host, port: Number(port) });
    for (const socket of [near, far]) socket.on("error", () => undefined);
    sockets.push(near, far);
    near.pipe(far).pipe(near);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const address = server.address();
  const own = typeof address === "object" ? address?.port : undefined;
  return {
    address: `127.0.0.1:${String(own)}`,
    cut() {
      // Stop listening, so that the client cannot reconnect.
      server.close();
      for (const socket of sockets) socket.unpipe().pause();
    },
    reset() {
      server.close();
      for (const socket of sockets) socket.resetAndDestroy();
    },
  };
}
