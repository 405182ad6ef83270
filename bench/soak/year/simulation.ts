/** The events in a pod's life. Every run has the same sequence. */
import { setTimeout as delay } from "node:timers/promises";

import { ascending, percentile } from "../../percentile.js";
import type { DeployedFunction } from "./deployed-function.js";
import type { Installation } from "./installation.js";
import type { Pod } from "./pod.js";
import type { Registries } from "./registries.js";

export interface Simulation {
  readonly installation: Installation;
  readonly registries: Registries;
  readonly pod: Pod;
  readonly functions: readonly DeployedFunction[];
  /** The module of a monthly Operation. */
  readonly monthly: DeployedFunction;
  readonly responses: Responses;
}

export interface Responses {
  total: number;
  readonly wrong: string[];
}

export interface ReplacementFigures {
  /** The median of all starts. */
  readonly readyMs: number;
  /** Those of the worst start. */
  readonly responses: Responses;
}

const RELEASES_PER_DAY = 10;
/** These keep their first release, so the oldest files in the cache are in use. */
const STABLE_FUNCTIONS = 3;
const REPLACEMENT_STARTS = 3;
const KEYS_RELOADED = "reloaded the signature keys and trusted root";
const RELOAD_TIMEOUT_MS = 60_000;

/** Takes 24 simulated hours. At its end, only the current releases are in use. */
export async function simulateDay(
  simulation: Simulation,
  day: number,
): Promise<void> {
  const { functions, monthly, pod, registries, responses } = simulation;
  const call = (called: readonly DeployedFunction[]) =>
    checkCalls(pod, called, responses);
  async function pollAfter(hours: number): Promise<void> {
    await pod.advanceHours(hours);
    await call(functions);
  }
  // Every event first happens on day 2, so that a short run has them all.
  const isDue = (everyDays: number) => day % everyDays === 2;

  const released = releasedOn(day, functions);
  if (isDue(3)) released[0]?.retireRepository();
  for (const one of released) await one.release();
  await call(released);
  if (isDue(30)) await call([monthly]);

  if (isDue(14)) await registries.duringOutage(() => pollAfter(0.5));
  else await pod.advanceHours(0.5);

  if (isDue(5)) released[1]?.rollBack();
  if (isDue(90)) await rotateKey(simulation);
  registries.rotatePassword();
  await pollAfter(23.5);
  await pod.runHousekeeping();
}

/** Starts replacement pods during a registry outage, and calls every function on each. */
export async function measureReplacement({
  functions,
  pod,
  registries,
}: Simulation): Promise<ReplacementFigures> {
  const readyMs: number[] = [];
  let worst: Responses = { total: 0, wrong: [] };
  for (let start = 0; start < REPLACEMENT_STARTS; start++) {
    const responses: Responses = { total: 0, wrong: [] };
    await registries.duringOutage(async () => {
      const replacement = await pod.startReplacement();
      try {
        readyMs.push(replacement.readyMs);
        await checkCalls(replacement, functions, responses);
      } finally {
        await replacement.remove();
      }
    });
    if (responses.wrong.length >= worst.wrong.length) worst = responses;
  }
  return { readyMs: percentile(ascending(readyMs), 50), responses: worst };
}

/** The functions take turns. */
function releasedOn(
  day: number,
  functions: readonly DeployedFunction[],
): DeployedFunction[] {
  const changing = functions.slice(STABLE_FUNCTIONS);
  const first = (day * RELEASES_PER_DAY) % changing.length;
  return [...changing, ...changing].slice(first, first + RELEASES_PER_DAY);
}

/** Calls the functions concurrently. Each response must have only the result of the current release. */
async function checkCalls(
  pod: Pod,
  functions: readonly DeployedFunction[],
  responses: Responses,
): Promise<void> {
  await Promise.all(
    functions.map(async (one) => {
      const [{ repository, tag }] = one.releases();
      const { messages } = await pod.call(one.step());
      // An unpinned tag adds a warning during an outage.
      const text = messages
        .filter((message) => one.isPinned || !message.startsWith("WARNING: "))
        .join("; ");
      responses.total += 1;
      if (text !== tag)
        responses.wrong.push(`${repository}:${tag} returned "${text}"`);
    }),
  );
}

async function rotateKey({
  functions,
  installation,
  monthly,
  pod: { server },
  registries,
}: Simulation): Promise<void> {
  const reloads = server.count(KEYS_RELOADED);
  registries.rotateKey(
    [...functions, monthly].flatMap((one) => one.releases()),
  );
  await installation.trust(registries.publicKey());
  const deadlineMs = performance.now() + RELOAD_TIMEOUT_MS;
  while (server.count(KEYS_RELOADED) === reloads) {
    if (performance.now() > deadlineMs)
      throw new Error("the server did not reload the cosign key");
    await delay(50);
  }
}
