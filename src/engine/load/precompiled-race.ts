import type { CodeDownload, ModuleFile } from "../../common/ports.js";
import { startTimer } from "../../common/request-scope.js";
import type { ArtifactLoader } from "./artifact-loader.js";
import type { CompiledModulesParts, LoadStage } from "./load-job.js";
import type { Upgrades } from "./upgrades.js";

/** How long the search for precompiled code may take before the module is downloaded too. */
const SEARCH_HEAD_START_MS = 1_000;
const PROGRESS_INTERVAL_MS = 3_000;
/** At 1 MB/s, compressed code arrives about as fast as two cores compile it. */
const MIN_BYTES_PER_INTERVAL = 3_000_000;
/** A tenant's registry must not delay the compile for long: other tenants may share the digest. */
const MAX_INTERVALS = 15;

interface PrecompiledRaceParts extends Pick<
  CompiledModulesParts,
  "onUntrustedCode" | "precompiled"
> {
  readonly loader: ArtifactLoader;
  readonly upgrades: Upgrades;
}

/**
 * Uses precompiled code if the registry has any. If it arrives slowly, the module is also compiled
 * locally. The first optimized code wins, and the loser is cancelled.
 */
export function withPrecompiledCode(
  compile: LoadStage,
  parts: PrecompiledRaceParts,
): LoadStage {
  const { precompiled = null, loader, upgrades, onUntrustedCode } = parts;
  return async (job) => {
    const { module, digest, logFields, race } = job;
    if (precompiled === null || module.findCode === undefined)
      return await compile(job);
    const download = new Download();
    const localCompile = new AbortController();
    const { signal } = localCompile;
    let headStart: Promise<void> | undefined;

    const search = module.findCode(precompiled.compatibilityHashes);
    const fetched: Promise<boolean> = search.then(async (found) => {
      if (found.kind === "found") headStart = download.untilSlow(fetched);
      if (found.kind === "refused") onUntrustedCode?.(module.description);
      const code = await precompiled.fetch(found, digest, logFields, download);
      if (code === null || !loader.addPrecompiled(code, job)) return false;
      job.progress.tier = "published";
      localCompile.abort();
      return true;
    });
    await within(SEARCH_HEAD_START_MS, search);
    await headStart;
    if (signal.aborted) return null;

    // A slow search may find code while the module is being downloaded.
    const run = (): Promise<ModuleFile | null> =>
      race.run().finally(() => headStart);
    const compiled = compile({ ...job, signal, race: { ...race, run } }).then(
      (failure) => {
        if (failure === null) void cancelDownloadOnceOptimized();
        return failure;
      },
    );
    const first = await Promise.race([
      fetched.then((isUsed) => (isUsed ? null : compiled)),
      compiled,
    ]);
    // If the compile failed, the precompiled code may still arrive.
    return first === null || !(await fetched) ? first : null;

    async function cancelDownloadOnceOptimized(): Promise<void> {
      if ((await upgrades.pending(digest)) ?? true) download.cancel();
    }
  };
}

class Download implements CodeDownload {
  readonly #controller = new AbortController();
  readonly signal: AbortSignal = this.#controller.signal;
  #bytes = 0;
  #isComplete = false;

  onData(bytes: number): void {
    this.#bytes += bytes;
  }

  onComplete(): void {
    this.#isComplete = true;
  }

  cancel(): void {
    this.#controller.abort();
  }

  /** Waits for `fetched`, but only while the download makes good progress or is being unpacked. */
  async untilSlow(fetched: Promise<boolean>): Promise<void> {
    for (let interval = 0; interval < MAX_INTERVALS; interval += 1) {
      const expectedBytes = this.#bytes + MIN_BYTES_PER_INTERVAL;
      if ((await within(PROGRESS_INTERVAL_MS, fetched)) !== null) return;
      if (!this.#isComplete && this.#bytes < expectedBytes) return;
    }
  }
}

/** Resolves to the promise's value, or to `null` after the timeout. */
async function within<T>(
  timeoutMs: number,
  promise: Promise<T>,
): Promise<T | null> {
  let stopTimer = (): void => undefined;
  const timeout = new Promise<null>((resolve) => {
    stopTimer = startTimer(timeoutMs, () => resolve(null));
  });
  return await Promise.race([promise, timeout]).finally(() => stopTimer());
}
