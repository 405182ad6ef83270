/** A child process that uses the access store. Started by access-store-processes.slow.test.ts. */
import path from "node:path";
import type { AccessKey } from "../../../src/loader/store/access-name.js";
import { createAccessStore } from "../../../src/loader/store/access-store.js";
import { limitFileSize, stopAtStep } from "./disk-steps.js";

/** The process opens the store, records the key, reads it back, and optionally deletes it. */
export interface AccessJob {
  readonly cacheDir: string;
  readonly key: AccessKey;
  /** The access times to record, in order. */
  readonly timesMs: readonly number[];
  readonly forgets: boolean;
  /** See {@link stopAtStep}. */
  readonly stopAt: number | null;
  /** The file size limit, or null for none. */
  readonly maxFileBytes: number | null;
}

/** The process's JSON output. */
export interface AccessResult {
  readonly steps: readonly string[];
  /** The stored time, read before any deletion. */
  readonly provedAtMs: number | null;
  readonly warnings: readonly unknown[];
}

async function perform(job: AccessJob): Promise<AccessResult> {
  const warnings: unknown[] = [];
  const logger = {
    debug: () => undefined,
    info: () => undefined,
    warn: (fields: object) => void warnings.push(fields),
    error: () => undefined,
    child: () => logger,
  };
  const clock = {
    nowMs: () => Date.now(),
    monotonicMs: () => performance.now(),
  };
  if (job.maxFileBytes !== null) limitFileSize(job.maxFileBytes);
  const steps = stopAtStep(path.dirname(job.cacheDir), job.stopAt);
  const store = createAccessStore(job.cacheDir, clock, logger);
  for (const atMs of job.timesMs) await store.record(job.key, atMs);
  const provedAtMs = await store.provedAt(job.key);
  if (job.forgets) await store.forget(job.key);
  return { steps, provedAtMs, warnings };
}

const job = JSON.parse(String(process.argv[2])) as AccessJob;
const result = await perform(job);
// A retry of the salt may still add a warning.
process.once("beforeExit", () => process.stdout.write(JSON.stringify(result)));
