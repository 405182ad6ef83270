import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { BIG_TIMEOUT, requestFile, type Bench, type Case } from "../bench.js";
import { assemble } from "../guests.js";
import { BODY_BYTES, httpComponent, repeat, steps } from "../http-guests.js";
import { requireAllOk, type TargetResult } from "../load-client.js";
import { stepRequest, writeStep } from "../platform-steps.js";
import { treeState } from "../request.js";
import { fatalIn } from "../response.js";
import {
  startFunction,
  type ServerProcess,
} from "../../test/support/harness/server.js";
import { checkTarget, type Row } from "../table.js";
import { anonymousMb, memoryOf } from "../process-usage.js";

const LIMIT_MB = 16;
const MARGIN_MB = 64;
const BURST_CALLS = 150;
/** Later bursts fragment the heap and reach more pool slots than the first. */
const BURSTS = 3;
const RETURN_SECONDS = 30;
const POLICY = `permit (principal, action == Action::"usePrivateTmp", resource);
permit (principal, action == Action::"grantEgress", resource);
permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };`;

interface Scenario {
  readonly what: string;
  readonly body: string;
  /** Concurrent runs. */
  readonly runs: number;
  readonly hasGrant: boolean;
  /** Whether the runs must fail for lack of memory, or else succeed. */
  readonly fails: boolean;
}

const scenarios: readonly Scenario[] = [
  {
    what: "9,000 `fields` of 120 KB",
    body: repeat(9_000, steps.holdFields),
    runs: 1,
    hasGrant: false,
    fails: true,
  },
  {
    what: "100 methods of 8 MB",
    body: repeat(100, steps.holdMethod),
    runs: 1,
    hasGrant: false,
    fails: true,
  },
  {
    what: "250 unfinished POSTs of 4 MiB",
    body: repeat(250, steps.startPost),
    runs: 1,
    hasGrant: false,
    fails: false,
  },
  {
    what: "8 runs that keep 15 responses of 4 MiB",
    body: repeat(15, steps.get),
    runs: 8,
    hasGrant: true,
    fails: true,
  },
  {
    what: "8 runs of 16 POSTs, 4 MiB each way",
    body: repeat(16, steps.post, steps.read),
    runs: 8,
    hasGrant: true,
    fails: false,
  },
];

/**
 * Measures how much memory modules can make the server use through host calls, and how much stays
 * resident.
 */
export const hostMemory: Case = {
  name: "memory:host",
  run: (bench) =>
    withUpstream(async (port) => {
      const rows: Row[] = [];
      for (const scenario of scenarios)
        rows.push(await measure(bench, scenario, port));
      return rows;
    }),
};

/** Measures the resident set after bursts of large concurrent requests. */
export const burstMemory: Case = {
  name: "memory:burst",
  async run(bench) {
    const file = await requestFile(bench, "burst", bench.guests.echo, {
      timeout: BIG_TIMEOUT,
      desired: treeState(3_000_000),
    });
    const server = await startFunction({
      moduleDir: bench.moduleDir,
      cacheDir: join(bench.workDir, "burst"),
    });
    try {
      for (let burst = 0; burst < BURSTS; burst++)
        requireAllOk(await call(bench, server, file, BURST_CALLS));
      await sleep(10_000);
      const { peakMb, residentMb } = memoryOf(server.pid);
      return [
        {
          measurement: `resident set 10 s after ${BURSTS} bursts of ${BURST_CALLS} concurrent requests of 3 MB`,
          result: `${residentMb.toFixed(0)} MiB`,
          baseline: `peak ${peakMb.toFixed(0)} MiB`,
          comparison: "",
          target: checkTarget(residentMb, {
            kind: "at-most",
            limit: 400,
            unit: "MiB",
          }),
        },
      ];
    } finally {
      await server.stop();
    }
  },
};

/** Measures how much memory the server keeps after a burst of small requests that use much of it. */
export const returnedMemory: Case = {
  name: "memory:returned",
  run: (bench) =>
    withUpstream(async (port) => {
      const tmp = await prepareTmp(bench);
      const large = { responseBytes: 2_000_000 };
      const module = await writeStep(bench.moduleDir, "large", large, { port });
      const responses = join(bench.workDir, "large.request");
      await writeFile(responses, stepRequest(module));
      const body = repeat(16, steps.post, steps.read);
      const posts = await prepare(bench, { body, hasGrant: true }, port);
      return [
        await measureReturn(bench, "runs that write 60 MB to `/tmp`", tmp, 6),
        await measureReturn(bench, "responses of 2 MB", responses, 200),
        await measureReturn(
          bench,
          "runs of 16 POSTs, 4 MiB each way",
          posts,
          8,
        ),
      ];
    }),
};

/** Runs `use` with the port of a server that responds to every request with the largest body. */
async function withUpstream<T>(use: (port: number) => Promise<T>): Promise<T> {
  const body = Buffer.alloc(BODY_BYTES);
  const upstream = createServer((request, response) => {
    request.resume().once("end", () => response.end(body));
  });
  await once(upstream.listen(0, "127.0.0.1"), "listening");
  try {
    return await use((upstream.address() as AddressInfo).port);
  } finally {
    upstream.closeAllConnections();
    upstream.close();
  }
}

async function startWithPolicy(
  bench: Bench,
  flags: readonly string[] = [],
): Promise<ServerProcess> {
  const policyFile = join(bench.workDir, "host-memory.cedar");
  await writeFile(policyFile, POLICY);
  return await startFunction({
    moduleDir: bench.moduleDir,
    cacheDir: join(bench.workDir, "host-memory"),
    flags: [...flags, "--sandbox-policy-file", policyFile],
  });
}

/** Measures anonymous memory before and after `calls` concurrent calls. */
async function measureReturn(
  bench: Bench,
  what: string,
  file: string,
  calls: number,
): Promise<Row> {
  const server = await startWithPolicy(bench);
  try {
    // The warm-up call is small, so that it leaves no free memory for the burst to reuse.
    const warmUp = await requestFile(bench, "warm-up", bench.guests.echo);
    requireAllOk(await call(bench, server, warmUp, 1));
    await sleep(3_000);
    const beforeMb = anonymousMb(server.pid);
    let peakMb = beforeMb;
    const sampler = setInterval(() => {
      peakMb = Math.max(peakMb, anonymousMb(server.pid));
    }, 50);
    requireAllOk(
      await call(bench, server, file, calls).finally(() =>
        clearInterval(sampler),
      ),
    );
    await sleep(RETURN_SECONDS * 1_000);
    const afterMb = anonymousMb(server.pid);
    return {
      measurement: `anonymous memory ${RETURN_SECONDS} s after ${calls} ${what}`,
      result: `${afterMb.toFixed(0)} MiB`,
      baseline: `${beforeMb.toFixed(0)} MiB before, peak ${peakMb.toFixed(0)} MiB`,
      comparison: "",
      target: checkTarget(afterMb - beforeMb, {
        kind: "at-most",
        limit: MARGIN_MB,
        unit: "MiB growth",
      }),
    };
  } finally {
    await server.stop();
  }
}

async function measure(
  bench: Bench,
  scenario: Scenario,
  port: number,
): Promise<Row> {
  const limitsMb = scenario.runs * LIMIT_MB;
  const server = await startWithPolicy(bench, [
    "--max-total-run-memory",
    "128",
  ]);
  try {
    // The policy engine and the HTTP client start with the first request that needs them.
    const warmUp = { ...scenario, body: steps.get + steps.read };
    await call(
      bench,
      server,
      await prepare(
        bench,
        scenario.hasGrant ? warmUp : { ...scenario, body: "" },
        port,
      ),
      1,
    );
    const file = await prepare(bench, scenario, port);
    await sleep(3_000);
    // Resets the peak that the kernel reports.
    await writeFile(`/proc/${server.pid}/clear_refs`, "5");
    const before = memoryOf(server.pid);
    const [result] = await call(bench, server, file, scenario.runs);
    checkOutcome(scenario, result);
    await sleep(3_000);
    const after = memoryOf(server.pid);
    // Garbage from the warm-up may be released only with that of the scenario.
    const growthMb =
      after.peakMb - Math.min(before.residentMb, after.residentMb);
    return {
      measurement: `peak growth: ${scenario.what}`,
      result: `${growthMb.toFixed(0)} MiB`,
      baseline: `${before.residentMb.toFixed(0)} MiB before, ${after.residentMb.toFixed(0)} MiB 3 s after`,
      comparison: "",
      target: checkTarget(growthMb, {
        kind: "at-most",
        limit: limitsMb + MARGIN_MB,
        unit: "MiB",
      }),
    };
  } finally {
    await server.stop();
  }
}

/** Writes the module, its manifest and a request, and returns the path of the request. */
async function prepare(
  bench: Bench,
  { body, hasGrant }: Pick<Scenario, "body" | "hasGrant">,
  port: number,
): Promise<string> {
  const bytes = await httpComponent("p2", body, `127.0.0.1:${port}`);
  const guest = {
    name: "host-memory",
    path: "host-memory.wasm",
    sizeBytes: bytes.length,
  };
  await writeFile(join(bench.moduleDir, guest.path), bytes);
  const manifestPath = "host-memory.yaml";
  const rule = {
    host: "127.0.0.1",
    scheme: "http",
    port,
    methods: ["GET", "POST"],
  };
  await writeFile(
    join(bench.moduleDir, manifestPath),
    JSON.stringify({
      abi: 2,
      requires: hasGrant ? { egress: { http: [rule] } } : {},
    }),
  );
  return await requestFile(bench, guest.name, guest, {
    timeout: BIG_TIMEOUT,
    memory: `${LIMIT_MB}Mi`,
    module: { path: guest.path, manifestPath },
  });
}

/** Like {@link prepare}, for the module that fills `/tmp`. */
async function prepareTmp(bench: Bench): Promise<string> {
  const guest = await assemble(bench.moduleDir, "fill-tmp");
  const manifestPath = "fill-tmp.yaml";
  await writeFile(
    join(bench.moduleDir, manifestPath),
    JSON.stringify({ abi: 1, requires: { filesystem: { privateTmp: true } } }),
  );
  return await requestFile(bench, guest.name, guest, {
    timeout: BIG_TIMEOUT,
    memory: "128Mi",
    module: { path: guest.path, manifestPath },
  });
}

function checkOutcome(
  { what, fails }: Scenario,
  result: TargetResult | undefined,
): void {
  if (!result?.firstResponse) throw new Error(`${what}: no response`);
  const fatal = fatalIn(result.firstResponse);
  const isExpected = fails ? fatal?.includes("out of memory") : fatal === null;
  if (isExpected !== true || result.differentSizes > 0)
    throw new Error(
      `${what}: unexpected or varying result: ${fatal ?? "success"}`,
    );
}

function call(
  bench: Bench,
  { address }: ServerProcess,
  file: string,
  concurrency: number,
): Promise<readonly TargetResult[]> {
  return bench.client.load({
    targets: [{ name: "memory", address, method: "v1", requestFile: file }],
    rounds: 1,
    roundCalls: concurrency,
    warmupCalls: 0,
    concurrency,
    deadlineMs: 120_000,
    maxDurationMs: 120_000,
  });
}
