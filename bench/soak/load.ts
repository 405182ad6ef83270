import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { errorText } from "../../src/common/errors.js";
import { runGrpcGo } from "../grpc-go-client.js";
import type { TargetResult } from "../load-client.js";
import { fatalIn } from "../response.js";
import { SERVER_NAME, type Identity } from "./identities.js";

/** The calls of one client process, which opens a new connection for each target. */
export interface LoadOptions {
  readonly binary: string;
  readonly address: string;
  readonly identity: Identity;
  readonly requestFiles: readonly string[];
  /** Calls per request file. */
  readonly calls: number;
  /** Concurrent calls. */
  readonly concurrency: number;
  /** No call starts later than this. */
  readonly maxDurationMs: number;
}

export interface LoadOutcome {
  readonly calls: number;
  /** Calls that did not return the module's expected response. */
  readonly errors: number;
  /** The first error message, or empty. */
  readonly firstError: string;
}

/** The client's output for one target. */
export type LoadedTarget = Pick<
  TargetResult,
  "name" | "codes" | "firstError" | "differentAnswers"
>;

const MAX_CLIENT_RUN_MS = 600_000;
/** Consecutive calls to one module. */
const ROUND_CALLS = 20;
/** The maximum that the client accepts. */
const MAX_ROUND_CALLS = 100_000;

/** Makes the calls. A failure of the client itself counts as one error. */
export async function load(options: LoadOptions): Promise<LoadOutcome> {
  const responsesDir = await mkdtemp(join(tmpdir(), "soak-answers-"));
  try {
    const output = await runGrpcGo(options.binary, args(options, responsesDir));
    const { targets } = output as { targets: readonly LoadedTarget[] };
    const outcomes = targets.map(async (target) => {
      const file = join(responsesDir, `${target.name}.bin`);
      return outcomeOf(target, await readFile(file).catch(() => null));
    });
    return (await Promise.all(outcomes)).reduce(sum, NO_CALLS);
  } catch (thrown) {
    return { calls: 0, errors: 1, firstError: errorText(thrown) };
  } finally {
    await rm(responsesDir, { recursive: true, force: true });
  }
}

export const NO_CALLS: LoadOutcome = { calls: 0, errors: 0, firstError: "" };

/** Adds two outcomes, keeping the first error of `a` if it has one. */
export function sum(a: LoadOutcome, b: LoadOutcome): LoadOutcome {
  return {
    calls: a.calls + b.calls,
    errors: a.errors + b.errors,
    firstError: a.firstError || b.firstError,
  };
}

/**
 * Counts a target's errors. Every response must equal the first, which must not be a fatal result.
 * @param firstResponse `null` if no call got a response
 */
export function outcomeOf(
  target: LoadedTarget,
  firstResponse: Uint8Array | null,
): LoadOutcome {
  const { name, codes, differentAnswers } = target;
  const calls = Object.values(codes).reduce((a, b) => a + b, 0);
  const failed = calls - (codes["OK"] ?? 0);
  if (failed > 0) {
    const firstError = `${name}: ${JSON.stringify(codes)}: ${target.firstError}`;
    return { calls, errors: failed + differentAnswers, firstError };
  }
  const fatal = firstResponse === null ? null : fatalIn(firstResponse);
  if (fatal !== null) {
    return { calls, errors: calls, firstError: `${name}: ${fatal}` };
  }
  const firstError =
    differentAnswers === 0
      ? ""
      : `${name}: ${differentAnswers} responses differ from the first`;
  return { calls, errors: differentAnswers, firstError };
}

function args(options: LoadOptions, responsesDir: string): string[] {
  const { address, identity, calls, concurrency, requestFiles } = options;
  // A single target uses as few rounds as possible, because concurrency drops between rounds.
  const roundCalls = Math.min(
    calls,
    requestFiles.length === 1 ? MAX_ROUND_CALLS : ROUND_CALLS,
  );
  const { ca, cert, key } = identity.client;
  const maxMs = Math.min(options.maxDurationMs, MAX_CLIENT_RUN_MS);
  return [
    "load",
    "--ca",
    ca,
    "--cert",
    cert,
    "--key",
    key,
    "--server-name",
    SERVER_NAME,
    "--answers",
    responsesDir,
    "--rounds",
    Math.ceil(calls / roundCalls).toString(),
    "--round-calls",
    roundCalls.toString(),
    "--concurrency",
    concurrency.toString(),
    "--deadline",
    "30s",
    "--max-duration",
    `${Math.max(1, Math.floor(maxMs))}ms`,
    ...requestFiles.flatMap((file, index) => [
      "--target",
      `digest-${index},${address},v1,${file}`,
    ]),
  ];
}
