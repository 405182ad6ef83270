/** A series is many calls to one new server. It measures the memory that they add up to. */
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";

import type { FunctionOptions } from "../../../test/support/harness/server.js";
import { BUDGET_MB, RECORDING_QUEUE_MB } from "../allowance.js";
import type { SweepRegistry } from "../registry.js";
import { MODULE_RAN } from "../request.js";
import { startSweepServer, type SweepServer } from "../server.js";
import { fixedModule } from "./guest.js";
import { stepRequest } from "./step.js";

export interface Series {
  readonly name: string;
  /** Without the recording queue. */
  readonly allowanceMb: number;
  readonly isRecorded?: boolean | undefined;
  /** The server's limit on file descriptors. Default: that of this process. */
  readonly maxOpenFiles?: number | undefined;
  /** Makes the calls, and adds to `observed` as it goes, because the server can end at any time. */
  run(server: SweepServer, observed: Observations): Promise<void>;
}

export interface Observations {
  /** Each reading of the memory that the allowance applies to. */
  readonly keptMb: number[];
  /** The start of each response. */
  readonly responses: string[];
  readonly failures: string[];
}

export interface SeriesResult {
  readonly keptMb: number;
  readonly allowanceMb: number;
  readonly peakMb: number;
  readonly failure: string | null;
  /** The most frequent responses with their counts, which show what the series has reached. */
  readonly outcomes: readonly string[];
}

/** The deadline that Crossplane gives to a pipeline. */
export const DEADLINE_MS = 120_000;
const REPORTED_OUTCOMES = 3;
const OUTCOME_CHARS = 160;

/** @throws Error if the series does not reach the code under test */
export async function runSeries(
  series: Series,
  registry: SweepRegistry,
  options: FunctionOptions,
): Promise<SeriesResult> {
  const dir = await mkdtemp(`${options.cacheDir}-`);
  const { isRecorded, maxOpenFiles } = series;
  const allowanceMb =
    series.allowanceMb + (isRecorded ? RECORDING_QUEUE_MB : 0);
  const server = await startSweepServer({
    ...options,
    cacheDir: join(dir, "cache"),
    flags: [
      ...(options.flags ?? []),
      ...(isRecorded ? [`--record-dir=${join(dir, "recorded")}`] : []),
    ],
    wrapper:
      maxOpenFiles === undefined ? [] : ["prlimit", `--nofile=${maxOpenFiles}`],
  });
  try {
    const observed = await observe(series, registry, server);
    const keptMb = Math.max(0, ...observed.keptMb);
    const peakMb = server.peakMb();
    const failures = [
      ...observed.failures,
      server.loggedFault(),
      keptMb > allowanceMb ? "kept outside the budget" : null,
      peakMb > BUDGET_MB ? `over ${BUDGET_MB} MiB` : null,
    ].filter((failure) => failure !== null);
    return {
      keptMb,
      allowanceMb,
      peakMb,
      failure: failures.length > 0 ? failures.join("; ") : null,
      outcomes: summarize(observed.responses),
    };
  } finally {
    await server.stop();
    await rm(dir, { recursive: true, force: true });
  }
}

async function observe(
  series: Series,
  registry: SweepRegistry,
  server: SweepServer,
): Promise<Observations> {
  const observed: Observations = { keptMb: [], responses: [], failures: [] };
  try {
    await series.run(server, observed);
    const response = await callNewModule(registry, server);
    if (!MODULE_RAN.test(response)) {
      await server.ping();
      observed.failures.push(
        `the platform's new module does not run: ${response}`,
      );
    }
  } catch (thrown) {
    const isRunning = await server.ping().then(
      () => true,
      () => false,
    );
    if (isRunning) throw thrown;
    if (observed.failures.length === 0)
      observed.failures.push(await server.causeOfEnd());
  }
  return observed;
}

/** Finds exhausted resources other than memory, such as file descriptors and run slots. */
async function callNewModule(
  registry: SweepRegistry,
  server: SweepServer,
): Promise<string> {
  const ref = registry.publishModule(
    await fixedModule({ logs: "a new release" }),
  );
  const request = stepRequest({
    step: "pinned",
    module: { ref },
    kind: "Unrelated",
  });
  const call = () => server.call(request, { deadlineMs: DEADLINE_MS });
  const response = await call();
  // When a series cancels the calls of a full connection, Node 24 rejects the next ones, and closes the
  // connection after 100. Crossplane would retry too.
  return /^\d+ (?:RESOURCE_EXHAUSTED|UNAVAILABLE)/u.test(response)
    ? await call()
    : response;
}

function summarize(responses: readonly string[]): string[] {
  const counts = new Map<string, number>();
  for (const response of responses) {
    const outcome = MODULE_RAN.test(response)
      ? "ran"
      : withoutDetails(response);
    counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  }
  return [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, REPORTED_OUTCOMES)
    .map(([outcome, count]) => `${count} × ${outcome}`);
}

/** Removes what differs between responses with the same message. */
function withoutDetails(response: string): string {
  return response
    .replace(/\S*sha256:\S*/gu, "…")
    .replace(/[^ -~…]+/gu, " ")
    .replace(/\d+/gu, "N")
    .replace(/x{4,}/gu, "x…")
    .slice(0, OUTCOME_CHARS);
}
