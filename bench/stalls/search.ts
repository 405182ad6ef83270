/** Sends each inflation of a sample to a server, and keeps the most expensive ones. */
import type { FunctionOptions } from "../../test/support/harness/server.js";
import { memoryOf } from "../process-usage.js";
import { BUDGET_MB } from "./allowance.js";
import { NotEncodable } from "./encode.js";
import { type Inflation, inflateTo, partsOf } from "./inflate.js";
import { MAX_BLOCK_MS, measureCall, requireResponse } from "./meter.js";
import { MODULE_RAN } from "./request.js";
import type { Sample } from "./samples.js";
import { startSweepServer, type SweepServer } from "./server.js";
import { treeOf } from "./tree.js";

/** What one inflation of one part cost. */
export interface Cost {
  readonly input: string;
  readonly blockMs: number;
  /** The block at a tenth of the limit; 0 = not measured. */
  readonly tenthMs: number;
  /** The server's largest resident set. */
  readonly peakMb: number;
  /** Its resident set before the call with that peak. */
  readonly beforeMb: number;
  readonly failure: string | null;
}

/** A block above this may grow at most {@link MAX_GROWTH} times for ten times the input. */
const NOTABLE_BLOCK_MS = 300;
const MAX_GROWTH = 30;
/** Fits into the length limit of a name, behind which a pattern can still be exponential. */
const SHORT_BYTES = 200;
/** Ends a call that keeps a worker thread busy, which the sweep does not measure. */
const DEADLINE_MS = 5_000;
/** An inflation is skipped after it has failed for this many parts of a sample, because an abort takes seconds. */
const MAX_FAILED_PARTS = 2;
/** Above this resident set, what earlier inputs have left would hide the next one's peak. */
const MAX_BEFORE_MB = 600;

/** Returns the failures, and each part's longest block and largest peak. */
export async function searchSample(
  sample: Sample,
  options: FunctionOptions,
): Promise<Cost[]> {
  const tree = treeOf(sample.value);
  const unchanged = Buffer.concat(sample.encode(tree));
  const meter = createMeter(options);
  const failedParts = new Map<string, number>();
  const found: Cost[] = [];
  try {
    for (const { path, inflations } of partsOf(tree)) {
      const { text } = await meter.measure(sample.request(unchanged));
      requireResponse(sample.name, sample.response ?? MODULE_RAN, text);
      const costs: Cost[] = [];
      for (const inflation of inflations) {
        const failures = failedParts.get(inflation.name) ?? 0;
        if (failures >= MAX_FAILED_PARTS) continue;
        const cost = await measureInflation(
          sample,
          unchanged.length,
          inflation,
          meter,
        );
        costs.push({
          input: `${sample.name}: ${path || "the whole"} ${inflation.name}`,
          ...cost,
        });
        if (cost.failure !== null)
          failedParts.set(inflation.name, failures + 1);
      }
      found.push(...notable(costs));
    }
    return found;
  } finally {
    await meter.close();
  }
}

function notable(costs: readonly Cost[]): Cost[] {
  const longest = largestBy("blockMs", costs);
  const largest = largestBy("peakMb", costs);
  return costs.filter(
    (cost) => cost === longest || cost === largest || cost.failure !== null,
  );
}

function largestBy<Key extends string, T extends Record<Key, number>>(
  key: Key,
  items: readonly T[],
): T | undefined {
  return items.toSorted((a, b) => b[key] - a[key])[0];
}

async function measureInflation(
  { encode, maxBytes, request }: Sample,
  sampleBytes: number,
  inflation: Inflation,
  meter: Meter,
): Promise<Omit<Cost, "input">> {
  const calls: CallCost[] = [];
  for (const bytes of [sampleBytes + SHORT_BYTES, maxBytes / 10, maxBytes]) {
    const encoded = tryInflate(bytes, inflation, encode);
    const call =
      encoded === null ? NOT_SENT : await meter.measure(request(encoded));
    if (call.failure !== null) return { ...call, tenthMs: 0 };
    calls.push(call);
  }
  const blocksMs = calls.map(({ blockMs }) => blockMs);
  const [, tenthMs = 0, fullMs = 0] = blocksMs;
  const blockMs = Math.max(...blocksMs);
  const { peakMb, beforeMb } = largestBy("peakMb", calls) ?? NOT_SENT;
  const failure =
    peakMb > BUDGET_MB
      ? `over ${BUDGET_MB} MiB`
      : excessOf(blockMs, fullMs, tenthMs);
  return { blockMs, tenthMs, peakMb, beforeMb, failure };
}

function tryInflate(...args: Parameters<typeof inflateTo>): Buffer | null {
  try {
    return inflateTo(...args);
  } catch (thrown) {
    if (thrown instanceof NotEncodable) return null;
    throw thrown;
  }
}

function excessOf(
  longestMs: number,
  fullMs: number,
  tenthMs: number,
): string | null {
  if (longestMs > MAX_BLOCK_MS) return `over ${MAX_BLOCK_MS / 1000} s`;
  const isSuperLinear =
    fullMs > NOTABLE_BLOCK_MS && tenthMs > 0 && fullMs > MAX_GROWTH * tenthMs;
  return isSuperLinear ? `grew over ${MAX_GROWTH} ×` : null;
}

type CallCost = Omit<Cost, "input" | "tenthMs">;

const NOT_SENT: CallCost = {
  blockMs: 0,
  peakMb: 0,
  beforeMb: 0,
  failure: null,
};

/** Measures calls on a server that it replaces when necessary. */
interface Meter {
  measure(request: Buffer): Promise<CallCost & { readonly text: string }>;
  close(): Promise<void>;
}

function createMeter(options: FunctionOptions): Meter {
  let running: SweepServer | null = null;

  async function close(): Promise<void> {
    await running?.stop();
    running = null;
  }

  async function cleanServer(): Promise<SweepServer> {
    if (running !== null && isLarge(running)) {
      await running.liveMb();
      if (isLarge(running)) await close();
    }
    return (running ??= await startSweepServer(options));
  }

  return {
    async measure(request) {
      const server = await cleanServer();
      server.reset();
      const beforeMb = server.peakMb();
      const { blockMs, text, ending } = await measureCall(
        server,
        request,
        DEADLINE_MS,
      );
      const peakMb = server.peakMb();
      if (ending !== null) await close();
      return {
        blockMs,
        peakMb,
        beforeMb,
        text,
        failure: ending ?? server.loggedFault(),
      };
    },
    close,
  };
}

function isLarge({ pid }: SweepServer): boolean {
  return memoryOf(pid).residentMb > MAX_BEFORE_MB;
}
