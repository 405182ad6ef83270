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
/** Blocks that differ by less than this are equal. */
const NOISE_MS = 2;
/** A call that adds this much memory at a tenth of the limit is always repeated at the limit. */
const NOTABLE_GROWTH_MB = 32;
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
  const { maxBytes } = sample;
  const sizes = [unchanged.length + SHORT_BYTES, maxBytes / 10, maxBytes];
  const meter = createMeter(options);
  const failedParts = new Map<string, number>();
  const found: Cost[] = [];
  try {
    for (const { path, inflations } of sample.parts ?? partsOf(tree)) {
      const { text } = await meter.measure(sample.request(unchanged));
      requireResponse(sample.name, sample.response ?? MODULE_RAN, text);
      const costs = new Map<string, Cost>();
      for (const inflation of inflations) {
        const { name, plainForm = "" } = inflation;
        const failures = failedParts.get(name) ?? 0;
        if (failures >= MAX_FAILED_PARTS) continue;
        const send = (bytes: number) =>
          sendInflated(bytes, sample, inflation, meter);
        const cost = await measureSizes(send, sizes, costs.get(plainForm));
        costs.set(name, {
          input: `${sample.name}: ${path || "the whole"} ${name}`,
          ...cost,
        });
        if (cost.failure !== null) failedParts.set(name, failures + 1);
      }
      found.push(...notable([...costs.values()]));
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

/**
 * @param sizes the short size, a tenth of the limit, and the limit
 * @param plain the cost of the same inflation with the plain filler
 */
async function measureSizes(
  send: (bytes: number) => Promise<CallCost>,
  sizes: readonly number[],
  plain: Cost | undefined,
): Promise<Omit<Cost, "input">> {
  const calls: CallCost[] = [];
  for (const bytes of sizes) {
    const [, tenth] = calls;
    if (tenth !== undefined && isAsCheapAs(plain, tenth)) break;
    const call = await send(bytes);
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

/**
 * A filler that makes a parser scan again is much slower than the plain one, even at a tenth of the
 * limit. Sending the others at the limit too would take most of the sweep's time.
 */
function isAsCheapAs(plain: Cost | undefined, tenth: CallCost): boolean {
  if (plain === undefined || plain.failure !== null) return false;
  return (
    tenth.blockMs < 2 * plain.tenthMs + NOISE_MS &&
    tenth.peakMb - tenth.beforeMb < NOTABLE_GROWTH_MB
  );
}

async function sendInflated(
  bytes: number,
  { encode, request }: Sample,
  inflation: Inflation,
  meter: Meter,
): Promise<CallCost> {
  const encoded = tryInflate(bytes, inflation, encode);
  return encoded === null ? NOT_SENT : await meter.measure(request(encoded));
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
