import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  buildGrpcGoClient,
  runGrpcGo,
  type CallResult,
} from "../../../bench/grpc-go-client.js";
import { runFunctionRequest, type Json } from "../../../bench/request.js";
import { readResponse } from "../../../bench/response.js";
import { HOUR_MS } from "../../support/engine.js";
import { guest } from "../../support/guests.js";
import { slowModule } from "../../support/hostile-modules.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import { missingTool } from "../../support/tools.js";
import { usePrograms, type Program } from "../../support/harness/programs.js";

const CALLS = 10;
const DEADLINE_MS = 2_500;
const DIGEST = `sha256:${"a".repeat(64)}`;

/**
 * Tests the error that Crossplane's gRPC client receives from the built program at its deadline.
 */
describe.skipIf(missingTool("go"))("function/server/caller-deadlines", () => {
  const programs = usePrograms("suite");
  /** Accepts requests and never responds. */
  const silent = createServer(() => undefined);
  let client: string;
  let requests = 0;
  beforeAll(async () => {
    client = await buildGrpcGoClient();
    const moduleDir = join(programs.dir(), "modules");
    await mkdir(moduleDir);
    await writeFile(
      join(moduleDir, "spin.wasm"),
      await guest("hostile/loop-run"),
    );
    await writeFile(join(moduleDir, "slow.wasm"), slowModule(16 * 1024 * 1024));
    await new Promise<void>((resolve) =>
      silent.listen(0, "127.0.0.1", resolve),
    );
  }, 300_000);
  afterAll(() => {
    silent.closeAllConnections();
    silent.close();
  });

  function start(...flags: string[]): Promise<Program> {
    const moduleDir = join(programs.dir(), "modules");
    return programs.start(["--module-dir", moduleDir, ...flags]);
  }

  /** Makes a call, and returns its fatal message or else its gRPC status code. */
  async function call(
    program: Program,
    module: Readonly<Record<string, Json>>,
    ...flags: string[]
  ): Promise<string> {
    const file = join(programs.dir(), `request-${requests++}`);
    const request = { modulePath: "", module, timeout: "25s" };
    await writeFile(file, runFunctionRequest(request));
    const [listening] = program.lines("listening");
    const result = (await runGrpcGo(client, [
      "call",
      "--address",
      String(listening?.["address"]),
      "--request",
      file,
      "--deadline",
      `${DEADLINE_MS}ms`,
      ...flags,
    ])) as CallResult;
    if (result.code !== "OK") return result.code;
    return readResponse(Buffer.from(result.responseHex, "hex")).fatal ?? "OK";
  }

  const all = (work: () => Promise<string>) =>
    Promise.all(Array.from({ length: CALLS }, work));

  /**
   * Returns the responses that arrived before the client's deadline. The server reserves 10% of
   * the timeout for responding, which may be too little for some calls on a busy machine.
   */
  function inTime(responses: readonly string[]): string[] {
    const received = responses.filter(
      (response) => response !== "DeadlineExceeded",
    );
    expect(received).not.toEqual([]);
    return received;
  }

  /** The number of runs that occupy a concurrency slot. */
  async function running(program: Program): Promise<number | undefined> {
    const { metricsAddress } = await program.logged("listening");
    const response = await fetch(`http://${String(metricsAddress)}/metrics`);
    const page = readMetricsPage(await response.text());
    return sampleOf(page, "function_wasm_module_runs_in_flight");
  }

  /** The logged error codes of refused and failed requests. */
  const loggedCodes = (program: Program) =>
    [
      ...program.lines("request refused"),
      ...program.lines("request failed"),
    ].map(({ code }) => code);

  it.each([
    {
      name: "a run",
      module: () => ({ path: "spin.wasm" }),
      want: /during the run: deadline exceeded$/,
      code: "run-deadline",
    },
    {
      name: "a compile",
      module: () => ({ path: "slow.wasm" }),
      want: /still compiling: .* deadline passed/,
      code: "still-compiling",
    },
    {
      name: "a fetch",
      module: () => ({
        type: "HTTP",
        http: { url: `${silentUrl()}/a.wasm`, digest: DIGEST },
      }),
      want: /still being fetched.* deadline passed/,
      code: "still-resolving",
    },
    {
      name: "a tag resolution",
      module: () => ({
        type: "OCI",
        oci: { ref: `${silentUrl().slice("http://".length)}/team/module:v1` },
      }),
      want: /still being fetched.* deadline passed/,
      code: "still-resolving",
    },
  ])("names the stage when the deadline passes during $name", async (row) => {
    const program = await start("--allow-unpinned-tags");

    const responses = await all(() => call(program, row.module()));

    const received = inTime(responses);
    for (const response of received) expect(response).toMatch(row.want);
    await program.stop();
    const logged = loggedCodes(program).filter((code) => code === row.code);
    expect(logged.length).toBeGreaterThanOrEqual(received.length);
  });

  it("reports the wait for a run slot when the deadline passes while the request is queued", async () => {
    const program = await start(
      "--max-concurrent-runs",
      "1",
      "--module-timeout",
      "1h",
    );
    const module = { path: "spin.wasm" };
    program
      .call({ module: { type: "Path", ...module } }, HOUR_MS)
      .catch(() => undefined);
    await expect.poll(() => running(program)).toBe(1);

    const responses = await all(() => call(program, module));

    expect(new Set(inTime(responses))).toEqual(
      new Set([
        "module Path spin.wasm: waiting for a run slot (held by module spin.wasm for XApp): deadline exceeded",
      ]),
    );
    await program.kill();
  });

  it("logs run-cancelled when the caller cancels before its deadline", async () => {
    const program = await start();
    const module = { path: "spin.wasm" };

    const responses = await all(() =>
      call(program, module, "--deadline", "1h", "--cancel-after", "3s"),
    );

    expect(responses).toEqual(new Array(CALLS).fill("Canceled"));
    await program.stop();
    expect(loggedCodes(program)).toEqual(
      new Array(CALLS).fill("run-cancelled"),
    );
  });

  function silentUrl(): string {
    const { port } = silent.address() as AddressInfo;
    return `http://127.0.0.1:${port}`;
  }
});
