/** Runs a series of overlapping calls, and measures the live memory while they are in flight. */
import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { ALLOWANCE_MB, isFarAbove } from "../allowance.js";
import { requireResponse } from "../meter.js";
import { MODULE_RAN } from "../request.js";
import type { SweepServer } from "../server.js";
import { DEADLINE_MS, type Observations, type Series } from "./series.js";

/** Paced calls pass a tenant's throttle, and a burst passes a limit that is checked before a run. */
export type Pace = "paced" | "in a burst";

export interface ConcurrentCalls {
  readonly name: string;
  readonly count: number;
  readonly pace: Pace;
  readonly isRecorded?: boolean | undefined;
  readonly prepare: () => Promise<Requests>;
}

export interface Requests {
  /** These must run before the series. They load its module, and show that its step is valid. */
  readonly controls: readonly Buffer[];
  readonly request: (index: number) => Buffer;
}

const GAP_MS = 50;
const CALLS_PER_READING = 10;
const READING_INTERVAL_MS = 1_000;
/** After the last call, the series ends once this many readings in a row have not grown. */
const STEADY_READINGS = 2;
const MAX_READINGS = 15;
/** A smaller increase is noise. */
const GROWTH_MB = 10;

export function concurrentSeries(calls: ConcurrentCalls): Series {
  const { name, count, pace, isRecorded } = calls;
  const allowanceMb = ALLOWANCE_MB.busy;
  return {
    name: `calls: ${name}, ${count} ${pace}`,
    allowanceMb,
    isRecorded,
    async run(server, observed) {
      const { controls, request } = await calls.prepare();
      for (const control of controls)
        requireResponse(
          name,
          MODULE_RAN,
          await server.call(control, { deadlineMs: DEADLINE_MS }),
        );

      const cancel = new AbortController();
      setMaxListeners(count, cancel.signal);
      const sent: Promise<unknown>[] = [];
      try {
        for (let index = 1; index <= count; index++) {
          const call = server.call(request(index), {
            deadlineMs: DEADLINE_MS,
            signal: cancel.signal,
          });
          sent.push(call.then((text) => observed.responses.push(text)));
          if (pace === "in a burst") continue;
          await sleep(GAP_MS);
          // The ping slows the pace on a slow machine.
          await server.ping();
          if (
            index % CALLS_PER_READING === 0 &&
            isFarAbove(await read(server, observed), allowanceMb)
          )
            return;
        }
        await readUntilSteady(server, observed, allowanceMb);
      } finally {
        // Cedar would take minutes to decide every item.
        cancel.abort();
        await Promise.all(sent);
      }
    },
  };
}

async function readUntilSteady(
  server: SweepServer,
  observed: Observations,
  allowanceMb: number,
): Promise<void> {
  let steady = 0;
  for (
    let readings = 0;
    readings < MAX_READINGS && steady < STEADY_READINGS;
    readings++
  ) {
    await sleep(READING_INTERVAL_MS);
    const largestMb = Math.max(0, ...observed.keptMb);
    const liveMb = await read(server, observed);
    if (isFarAbove(liveMb, allowanceMb)) return;
    steady = liveMb > largestMb + GROWTH_MB ? 0 : steady + 1;
  }
}

async function read(
  server: SweepServer,
  { keptMb }: Observations,
): Promise<number> {
  const liveMb = await server.liveMb();
  keptMb.push(liveMb);
  return liveMb;
}
