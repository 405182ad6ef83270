import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { statementFor } from "../../test/loader/signatures/signing.js";
import { assembleText } from "../../test/support/guests.js";
import { PROGRAM } from "../../test/support/harness/command.js";
import { sha256 } from "../../test/support/digest.js";
import { BASELINE_PROGRAM, type Bench, type Case } from "../bench.js";
import type { Json } from "../request.js";
import { NotEncodable } from "../stalls/encode.js";
import { type Inflation, inflateTo, partsOf } from "../stalls/inflate.js";
import { createMeter, type Meter } from "../stalls/meter.js";
import {
  json,
  startSweepRegistry,
  type SweepRegistry,
} from "../stalls/registry.js";
import { MODULE_RESULT, type Sample, samplesFor } from "../stalls/samples.js";
import { treeOf } from "../stalls/tree.js";
import { formatRatio, formatUs, type Row } from "../table.js";

const MAX_BLOCK_MS = 2_000;
/** A block above this may grow at most {@link MAX_GROWTH} times for ten times the input. */
const NOTABLE_BLOCK_MS = 300;
const MAX_GROWTH = 30;
/** Fits into the length limit of a name, behind which a pattern can still be exponential. */
const SHORT_BYTES = 200;
const REPORTED = 10;

/** Selects the samples whose names contain this text. */
const SAMPLE = process.env["SAMPLE"] ?? "";

/** The longest block that one inflation caused. */
interface Block {
  readonly input: string;
  readonly blockMs: number;
  /** The block at a tenth of the limit; 0 = not measured. */
  readonly tenthMs: number;
  readonly failure: string | null;
}

/**
 * Searches for an input that blocks the server's main thread. With `BASELINE_PROGRAM`, it searches
 * that build instead.
 */
export const stalls: Case = {
  name: "stalls",
  async run(bench) {
    const source = new URL("../guests/relay.wat", import.meta.url);
    const module = await assembleText(await readFile(source, "utf8"));
    const registry = await startSweepRegistry(module);
    const { bundle, flags } = await prepareSignatures(bench, registry);
    const meter = createMeter({
      program: BASELINE_PROGRAM ?? PROGRAM,
      cacheDir: join(bench.workDir, "stalls"),
      flags: [
        ...flags,
        // The request carries the module's response.
        "--max-recv-message-size=20",
        "--max-connection-age=0",
      ],
    });
    try {
      const blocks: Block[] = [];
      for (const sample of samplesFor(registry, bundle)) {
        if (!sample.name.includes(SAMPLE)) continue;
        bench.progress(`  ${sample.name}`);
        blocks.push(...(await sweep(sample, meter)));
      }
      return blocks
        .sort((a, b) => b.blockMs - a.blockMs)
        .filter(({ failure }, rank) => rank < REPORTED || failure !== null)
        .map(rowOf);
    } finally {
      await meter.close();
      await registry.stop();
    }
  },
};

/** Imported without its types, because those of `@sigstore/mock` do not compile without the DOM's. */
const SIGSTORE = "../../test/loader/signatures/sigstore.js";
interface SigstoreModule {
  readonly startSigstore: () => Promise<{
    readonly trustedRoot: Json;
    sign(statement: string, signer: Json, options: Json): Promise<Json>;
  }>;
}

/** Returns a keyless signature, and the flags that require one under `signed/`. */
async function prepareSignatures(
  { workDir }: Bench,
  registry: SweepRegistry,
): Promise<{ bundle: Json; flags: string[] }> {
  const { startSigstore } = (await import(SIGSTORE)) as SigstoreModule;
  const sigstore = await startSigstore();
  const bundle = await sigstore.sign(
    statementFor(sha256(json(registry.imageOf(null)))),
    {
      issuer: "https://issuer.example.org",
      identity: "https://example.org/ci",
    },
    { isStamped: true },
  );
  const root = join(workDir, "trusted_root.json");
  await writeFile(root, JSON.stringify(sigstore.trustedRoot));
  const policy = join(workDir, "stalls.cedar");
  await writeFile(
    policy,
    `permit (principal, action == Action::"requireSignature",
             resource in Repository::"${registry.host}/signed");
     permit (principal, action == Action::"trustSigner", resource);
     permit (principal, action == Action::"grantEgress", resource);`,
  );
  return {
    bundle,
    flags: [`--cosign-trusted-root=${root}`, `--sandbox-policy-file=${policy}`],
  };
}

/** Returns the longest block for each part of a sample. A part's first failure ends its search. */
async function sweep(sample: Sample, meter: Meter): Promise<Block[]> {
  const tree = treeOf(sample.value);
  const unchanged = sample.encode(tree);
  const blocks: Block[] = [];
  for (const { path, inflations } of partsOf(tree)) {
    await requireValid(sample, unchanged, meter);
    let longest: Block | undefined;
    for (const inflation of inflations) {
      const block = {
        input: `${sample.name}: ${path || "the whole"} ${inflation.name}`,
        ...(await measureInflation(sample, unchanged.length, inflation, meter)),
      };
      if (block.failure !== null || block.blockMs > (longest?.blockMs ?? 0))
        longest = block;
      if (block.failure !== null) break;
    }
    if (longest !== undefined) blocks.push(longest);
  }
  return blocks;
}

/** A sample that is refused early, or a tenant that is throttled, would hide the code under test. */
async function requireValid(
  { name, request, response = new RegExp(MODULE_RESULT, "u") }: Sample,
  unchanged: Buffer,
  meter: Meter,
): Promise<void> {
  const { text } = await meter.measure(request(unchanged));
  if (!response.test(text))
    throw new Error(
      `${name}: expected ${String(response)}, got ${JSON.stringify(text)}`,
    );
}

async function measureInflation(
  { encode, maxBytes, request }: Sample,
  sampleBytes: number,
  inflation: Inflation,
  meter: Meter,
): Promise<Omit<Block, "input">> {
  const blocksMs: number[] = [];
  for (const bytes of [sampleBytes + SHORT_BYTES, maxBytes / 10, maxBytes]) {
    const encoded = tryInflate(bytes, inflation, encode);
    const { blockMs, fault } =
      encoded === null ? NOT_SENT : await meter.measure(request(encoded));
    if (fault !== null) return { blockMs, tenthMs: 0, failure: fault };
    blocksMs.push(blockMs);
  }
  const [, tenthMs = 0, fullMs = 0] = blocksMs;
  const blockMs = Math.max(...blocksMs);
  return { blockMs, tenthMs, failure: excessOf(blockMs, fullMs, tenthMs) };
}

const NOT_SENT = { blockMs: 0, fault: null };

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

function rowOf({ input, blockMs, tenthMs, failure }: Block): Row {
  const hasTenth = tenthMs > 0;
  return {
    measurement: input,
    result: formatUs(1000 * blockMs),
    baseline: hasTenth ? `a tenth ${formatUs(1000 * tenthMs)}` : "",
    comparison: hasTenth ? formatRatio(blockMs / tenthMs) : "",
    target: failure ?? "met",
    isFailure: failure !== null,
  };
}
