import { startTimer } from "../../common/request-scope.js";
import type { ArtifactLoader } from "./artifact-loader.js";
import type { CompiledModulesParts, LoadStage } from "./load-job.js";

/** How long the search for precompiled code may take before a local compile starts too. */
const SEARCH_HEAD_START_MS = 1_000;
/**
 * How long the download of precompiled code may take before a local compile starts too. A 77 MB
 * module's code takes 2 s from a nearby registry.
 */
const DOWNLOAD_HEAD_START_MS = 3_000;

interface PrecompiledRaceParts extends Pick<
  CompiledModulesParts,
  "precompiled"
> {
  readonly loader: ArtifactLoader;
}

/**
 * Uses precompiled code if the registry has any. If it arrives slowly, the module is also compiled
 * locally, and the first result wins.
 */
export function withPrecompiledCode(
  compile: LoadStage,
  { precompiled = null, loader }: PrecompiledRaceParts,
): LoadStage {
  return async (job) => {
    const { module, digest, logFields } = job;
    if (precompiled === null || module.findCode === undefined)
      return await compile(job);
    let isCompiled = false;
    const search = module.findCode(precompiled.compatibilityHashes);
    const fetched = search
      .then((found) =>
        precompiled.fetch(found, digest, logFields, () => !isCompiled),
      )
      .then((code) => {
        const isUsed = code !== null && loader.addPrecompiled(code, job);
        if (isUsed) job.progress.tier = "published";
        return isUsed;
      });
    const found = await within(SEARCH_HEAD_START_MS, search);
    if (
      found?.kind === "found" &&
      (await within(DOWNLOAD_HEAD_START_MS, fetched))
    )
      return null;

    const compiled = compile(job).then((failure) => {
      isCompiled = failure === null;
      return failure;
    });
    const first = await Promise.race([
      fetched.then((isUsed) => (isUsed ? null : compiled)),
      compiled,
    ]);
    // If the compile failed, the precompiled code may still arrive.
    return first === null || !(await fetched) ? first : null;
  };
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
