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
import { formatRatio, formatUs, judge, type Row } from "../table.js";

const HOST = "localhost";
const WAITING = 64;
const prefixes = ["127.0.0.0/8", "::1/128"];
const DIAL = {
  permit: prefixes.map((cidr) => ({ cidr, rule: "loopback" })),
  forbid: [],
};

/** What a module's HTTP request costs beside one that Node makes itself. */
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
    logger: silentLogger,
  };
  const direct = async (): Promise<void> => {
    const { body } = await request(url);
    await body.arrayBuffer();
  };
  const ours = async (): Promise<void> => {
    const answer = await client
      .open(run)
      .ask(
        { method: "GET", url, headers: [], body: new Uint8Array() },
        new AbortController().signal,
        () => true,
      );
    if (answer.kind === "refused") throw new Error(answer.error);
    answer.release?.();
  };

  const samplesUs: { direct: number[]; ours: number[] } = {
    direct: [],
    ours: [],
  };
  // In turns, so that what else the machine does meets both.
  for (let turn = 0; turn < (bench.quick ? 500 : 3000); turn += 1) {
    samplesUs.direct.push(await timeUs(direct));
    samplesUs.ours.push(await timeUs(ours));
  }
  await client.close();

  const oursUs = percentile(ascending(samplesUs.ours), 50);
  const directUs = percentile(ascending(samplesUs.direct), 50);
  const moreMs = (oursUs - directUs) / 1000;
  return {
    what: "HTTP request of a module, p50",
    ours: formatUs(oursUs),
    beside: `undici ${formatUs(directUs)}`,
    ratio: `+${formatUs(oursUs - directUs)}`,
    target: judge(moreMs, { kind: "at-most", limit: 1, unit: "ms more" }),
  };
}

/** A run that waits for a server holds no thread: others hardly notice. */
async function besideWaiting(bench: Bench): Promise<Row> {
  const { asks, echo } = bench.guests;
  const common = {
    modulePath: join(bench.moduleDir, echo.path),
    requestFile: await requestFile(bench, "egress", echo),
    artifactKeyFile: null,
    snapshots: false,
  };
  const modulePath = join(bench.moduleDir, asks.path);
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
      what: `tiny module while ${WAITING} wait for a server, p50`,
      ours: formatUs(besideUs),
      beside: `alone ${formatUs(aloneUs)}`,
      ratio: formatRatio(ratio),
      target: judge(ratio, { kind: "at-most", limit: 1.5, unit: "×" }),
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
