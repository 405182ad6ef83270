import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";

import { request } from "undici";

import { noMetrics, silentLogger } from "../../src/runtime/noop.js";
import { createEgress } from "../../src/egress/index.js";
import { requestFile, type Bench, type Case } from "../bench.js";
import { startDirect } from "../direct-process.js";
import { ascending, percentile } from "../percentile.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";

const HOST = "localhost";
const WAITING = 64;
const prefixes = ["127.0.0.0/8", "::1/128"];
const DIAL = {
  permit: prefixes.map((cidr) => ({ cidr, rule: "loopback" })),
  forbid: [],
};

/** Compares a module's HTTP request with one that Node sends directly. */
export const egress: Case = {
  name: "egress",
  async run(bench) {
    const server = createServer((_, response) => response.end("hello"));
    server.listen(0, HOST);
    await once(server, "listening");
    try {
      const { port } = server.address() as AddressInfo;
      return [await measure(bench, port), await besideWaiting(bench)];
    } finally {
      server.closeAllConnections();
      server.close();
    }
  },
};

async function measure(bench: Bench, port: number): Promise<Row> {
  const clock = {
    nowMs: () => Date.now(),
    monotonicMs: () => performance.now(),
  };
  const client = createEgress({
    clock,
    metrics: noMetrics,
    maxRequests: 100,
    ratePerMinute: 0,
    rateBurst: 0,
  });
  const url = `http://${HOST}:${port}/`;
  const run = {
    rules: [
      {
        host: HOST,
        methods: ["GET"],
        pathPrefix: "",
        scheme: "http" as const,
        port,
      },
    ],
    dial: DIAL,
    digest: `sha256:${"0".repeat(64)}` as const,
    dnsKey: "bench",
    isTenant: false,
    logger: silentLogger,
  };
  const direct = async (): Promise<void> => {
    const { body } = await request(url);
    await body.arrayBuffer();
  };
  const throughEgress = async (): Promise<void> => {
    const response = await client
      .open(run)
      .send(
        { method: "GET", url, headers: [], body: new Uint8Array() },
        new AbortController().signal,
        () => true,
      );
    if (response.kind === "refused") throw new Error(response.error);
    response.release?.();
  };

  const samplesUs: { direct: number[]; egress: number[] } = {
    direct: [],
    egress: [],
  };
  // Alternates, so that other load on the machine affects both equally.
  for (let turn = 0; turn < (bench.quick ? 500 : 3000); turn += 1) {
    samplesUs.direct.push(await timeUs(direct));
    samplesUs.egress.push(await timeUs(throughEgress));
  }
  await client.close();

  const egressUs = percentile(ascending(samplesUs.egress), 50);
  const directUs = percentile(ascending(samplesUs.direct), 50);
  const moreMs = (egressUs - directUs) / 1000;
  return {
    measurement: "HTTP request from a module, p50",
    result: formatUs(egressUs),
    baseline: `undici ${formatUs(directUs)}`,
    comparison: `+${formatUs(egressUs - directUs)}`,
    target: checkTarget(moreMs, { kind: "at-most", limit: 1, unit: "ms more" }),
  };
}

/**
 * Checks that runs that wait for an HTTP response hold no thread, and so do not slow other runs.
 */
async function besideWaiting(bench: Bench): Promise<Row> {
  const { httpRequest, echo } = bench.guests;
  const common = {
    modulePath: join(bench.moduleDir, echo.path),
    requestFile: await requestFile(bench, "egress", echo),
  };
  const modulePath = join(bench.moduleDir, httpRequest.path);
  const processes = [
    await startDirect({ ...common, cacheDir: `${bench.workDir}/alone` }),
    await startDirect({
      ...common,
      cacheDir: `${bench.workDir}/beside`,
      waiting: { modulePath, count: WAITING },
    }),
  ];
  try {
    const samples: number[][] = [[], []];
    for (let round = 0; round < (bench.quick ? 3 : 10); round++)
      for (const [index, direct] of processes.entries())
        samples[index]?.push(...(await direct.run(100)));
    const [aloneUs = NaN, besideUs = NaN] = samples.map((samplesUs) =>
      percentile(ascending(samplesUs), 50),
    );
    const ratio = besideUs / aloneUs;
    return {
      measurement: `tiny module while ${WAITING} wait for HTTP responses, p50`,
      result: formatUs(besideUs),
      baseline: `alone ${formatUs(aloneUs)}`,
      comparison: formatRatio(ratio),
      target: checkTarget(ratio, { kind: "at-most", limit: 1.5, unit: "×" }),
    };
  } finally {
    for (const direct of processes) await direct.stop();
  }
}

async function timeUs(work: () => Promise<void>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) * 1000;
}
