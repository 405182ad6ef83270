/**
 * `npm run soak`: makes many calls over many digests through TLS while the certificates and the
 * operator policy change, and then probes gRPC health during 100 concurrent calls. Prints one
 * table. Exits with 1 if a target is missed, and 2 if nothing could be measured. See
 * bench/soak/options.ts for the flags, and bench/soak/year/ for the mode `--year`.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { errorText } from "../src/common/errors.js";
import { freePort } from "../test/support/harness/free-port.js";
import { buildGrpcGoClient, hasGo } from "./grpc-go-client.js";
import { machineText } from "./machine.js";
import {
  startEcho,
  startFunction,
  withServers,
  type ServerProcess,
} from "../test/support/harness/server.js";
import { probeHealth, type ProbeFigures } from "./soak/health-probe.js";
import { createIdentities, type Identity } from "./soak/identities.js";
import { load, NO_CALLS, sum, type LoadOutcome } from "./soak/load.js";
import { createMount, type Mount } from "./soak/mount.js";
import {
  parseSoakOptions,
  parseYearOptions,
  type SoakOptions,
} from "./soak/options.js";
import { readReloads, reloadsBetween } from "./soak/reloads.js";
import { repeat } from "./soak/repeat.js";
import { sampleResident } from "./soak/resident.js";
import { isMet, soakReport, type SoakFigures } from "./soak/verdict.js";
import {
  createWorkload,
  DIGESTS,
  policyText,
  type Workload,
} from "./soak/workload.js";
import { soakYear } from "./soak/year/year.js";
import { renderTable } from "./table.js";

const SWAP_EVERY_MS = 3_000;
const REPORT_EVERY_MS = 3_000;
/**
 * The calls are split into batches. The client reconnects for each, and so uses the current
 * certificates.
 */
const BATCHES = 20;
const MAX_BATCH_CALLS = 5_000;
const WARM_UP_SHARE = 0.2;
const HEALTH_MS = 10_000;
const POLICY_FILE = "policy.cedar";

try {
  process.exitCode = await main();
} catch (thrown) {
  progress(`soak: ${errorText(thrown)}`);
  process.exitCode = 2;
}

async function main(): Promise<number> {
  const argv = process.argv.slice(2);
  if (argv.includes("--year"))
    return (await soakYear(parseYearOptions(argv))) ? 0 : 1;
  const options = parseSoakOptions(argv);
  if (!(await hasGo())) {
    throw new Error(
      "go is not installed, and only the grpc-go client can verify Crossplane's certificates",
    );
  }
  const binary = await buildGrpcGoClient();
  const workDir = await mkdtemp(join(tmpdir(), "function-wasm-soak-"));
  try {
    const workload = await createWorkload(workDir);
    try {
      const figures = await soak(options, binary, workDir, workload);
      const rows = soakReport(figures, options);
      console.log(`\n${machineText()}\n`);
      console.log(renderTable(rows));
      const { firstError } = sum(figures.spread, figures.concurrent);
      if (firstError !== "") console.log(`first error: ${firstError}`);
      return isMet(rows) ? 0 : 1;
    } finally {
      await workload.close();
    }
  } finally {
    await rm(workDir, { recursive: true, force: true });
  }
}

/** State shared by both phases of the soak test. */
interface Soak {
  readonly options: SoakOptions;
  readonly binary: string;
  readonly identities: readonly [Identity, Identity];
  readonly workload: Workload;
  readonly server: ServerProcess;
  /** The deadline, on the monotonic clock. */
  readonly endAtMs: number;
}

async function soak(
  options: SoakOptions,
  binary: string,
  workDir: string,
  workload: Workload,
): Promise<SoakFigures> {
  const identities = await createIdentities(binary, join(workDir, "ids"));
  const secret = await createMount(
    join(workDir, "secret"),
    identities[0].secret,
  );
  const configMap = await createMount(join(workDir, "config"), policyFiles(0));
  const metricsAddress = `127.0.0.1:${await freePort()}`;
  const starting = [
    startFunction({
      moduleDir: workload.moduleDir,
      cacheDir: join(workDir, "cache"),
      flags: [
        "--tls-certs-dir",
        secret.dir,
        "--sandbox-policy-file",
        join(configMap.dir, POLICY_FILE),
        "--metrics-address",
        metricsAddress,
      ],
    }),
    startEcho(),
  ];
  return await withServers(starting, async ([server, echo]) => {
    if (server === undefined || echo === undefined) {
      throw new Error("expected two servers");
    }
    const endAtMs = performance.now() + options.maxDurationMs;
    const running = { options, binary, identities, workload, server, endAtMs };
    const before = await readReloads(metricsAddress);
    const swapping = repeat(SWAP_EVERY_MS, (turn) =>
      swap(turn, identities, secret, configMap),
    );
    const spread = await spreadCalls(running, () => swapping.count());
    const underLoad = await probeUnderLoad(running, echo.address);
    await swapping.stop();
    // Waits for the server to reload the last swap.
    await delay(SWAP_EVERY_MS);
    const after = await readReloads(metricsAddress);
    return {
      ...spread,
      ...underLoad,
      wantedCalls: options.calls,
      swaps: swapping.count(),
      certificates: reloadsBetween(before.certificates, after.certificates),
      policy: reloadsBetween(before.policy, after.policy),
      exitCode: await server.stop(),
    };
  });
}

async function swap(
  turn: number,
  identities: readonly [Identity, Identity],
  secret: Mount,
  configMap: Mount,
): Promise<void> {
  await secret.swap(alternate(identities, turn).secret);
  await configMap.swap(policyFiles(turn));
}

/** Calls every module, and samples the resident set meanwhile. */
async function spreadCalls(
  running: Soak,
  swaps: () => number,
): Promise<Pick<SoakFigures, "spread" | "residentMb">> {
  const { options, workload, server, endAtMs } = running;
  const batchCalls = Math.min(
    MAX_BATCH_CALLS,
    Math.ceil(options.calls / BATCHES),
  );
  const resident = sampleResident(server.pid);
  const startedMs = performance.now();
  let reportedMs = startedMs;
  let isWarm = false;
  let spread: LoadOutcome = NO_CALLS;
  try {
    for (let batch = 0; spread.calls < options.calls; batch++) {
      const nowMs = performance.now();
      if (spread.errors > 0 || nowMs >= endAtMs) break;
      if (nowMs - reportedMs >= REPORT_EVERY_MS) {
        reportedMs = nowMs;
        const perSecond = (spread.calls * 1000) / (nowMs - startedMs);
        progress(
          `${spread.calls} of ${options.calls} calls, ${perSecond.toFixed(0)} /s, ${swaps()} swaps, ${resident.latestMb().toFixed(0)} MiB`,
        );
      }
      const outcome = await load({
        ...running,
        address: server.address,
        identity: alternate(running.identities, batch),
        requestFiles: workload.requestFiles,
        calls: Math.ceil(batchCalls / DIGESTS),
        concurrency: 10,
        maxDurationMs: endAtMs - nowMs,
      });
      spread = sum(spread, outcome);
      if (!isWarm && spread.calls >= options.calls * WARM_UP_SHARE) {
        isWarm = true;
        resident.reset();
      }
    }
  } finally {
    resident.stop();
  }
  return { spread, residentMb: resident.samplesMb() };
}

/** Probes health while one connection carries 100 concurrent calls. */
async function probeUnderLoad(
  running: Soak,
  echoAddress: string,
): Promise<Pick<SoakFigures, "concurrent" | "probe">> {
  const { workload, server, identities } = running;
  progress("health checks during 100 concurrent calls on one connection");
  const loading = load({
    ...running,
    address: server.address,
    identity: identities[0],
    requestFiles: workload.requestFiles.slice(0, 1),
    // More than a server can handle, so `maxDurationMs` ends the load.
    calls: 10_000_000,
    concurrency: 100,
    maxDurationMs: HEALTH_MS + 2_000,
  });
  const loadEndedAtMs = loading.then(() => performance.now());
  await delay(1_000);
  const probe: ProbeFigures = await probeHealth({
    address: server.address,
    identity: identities[0],
    echoAddress,
    durationMs: HEALTH_MS,
  });
  const probeEndedAtMs = performance.now();
  const concurrent = await loading;
  if (concurrent.errors === 0 && (await loadEndedAtMs) < probeEndedAtMs) {
    throw new Error("the calls ended before the last health check");
  }
  return { concurrent, probe };
}

function policyFiles(version: number) {
  return { [POLICY_FILE]: policyText(version) };
}

function alternate<T>([even, odd]: readonly [T, T], turn: number): T {
  return turn % 2 === 0 ? even : odd;
}

function progress(line: string): void {
  console.error(line);
}
