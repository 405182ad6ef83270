import type { Digest } from "../../common/ports.js";
import type { ArtifactLoader } from "./artifact-loader.js";
import {
  type ArtifactBuilder,
  baselineRef,
} from "../compile/artifact-builder.js";
import { scopedRef } from "../compile/incremental-cache.js";
import type { LoadFailure } from "./load-failure.js";
import {
  type CompiledModulesParts,
  type LoadJob,
  type LoadStage,
  scopedKey,
} from "./load-job.js";
import type { ArtifactRef } from "../native.js";
import type { Upgrades } from "./upgrades.js";

interface DiskLookupParts extends CompiledModulesParts {
  readonly builder: ArtifactBuilder;
  readonly loader: ArtifactLoader;
  readonly upgrades: Upgrades;
}

/**
 * Loads a module from the disk cache, trying shared, scoped, precompiled and baseline artifacts in
 * that order. Calls `onMiss` if none is usable, and to upgrade baseline code.
 */
export function withDiskCache(
  onMiss: LoadStage,
  parts: DiskLookupParts,
): LoadStage {
  const { native, artifacts, builder, loader, upgrades, logger, metrics } =
    parts;
  const { precompiled = null, incremental = null, baselineOnDisk } = parts;

  return async (job) => {
    const { module, digest, logFields } = job;
    await upgrades.expedite(digest);
    let missKind: "miss" | "stale" = "miss";
    /** Resolves to `undefined` if none of the artifacts is usable. */
    const loadFirst = async (
      refs: readonly ArtifactRef[],
      key: Digest = digest,
    ): Promise<LoadFailure | null | undefined> => {
      for (const ref of refs) {
        const result = await loader.load(ref, key, job);
        if (result?.kind !== "unusable") {
          job.progress.key = key;
          metrics.artifactLookedUp("hit");
          return result;
        }
        if (result.code === "absent") continue;
        missKind = "stale";
        logger.info(
          { ...logFields, digest, path: ref.filePath, reason: result.reason },
          "cached artifact is unusable; recompiling",
        );
      }
      return undefined;
    };

    const shared = artifacts
      .pathsOf(digest)
      .map((filePath) => ({ filePath, digest }));
    const fromShared = await loadFirst(shared);
    if (fromShared !== undefined) return fromShared;

    const scoped =
      incremental === null ? [] : shared.map((ref) => scopedRef(ref, module));
    const fromScoped = await loadFirst(scoped, scopedKey(module));
    if (fromScoped !== undefined) return fromScoped;

    for (const ref of precompiled?.refsOf(digest) ?? []) {
      const mapped = await native.load(ref).catch(() => null);
      if (mapped === null) continue;
      if (!loader.addPrecompiled({ ref, module: mapped, snapshot: null }, job))
        continue;
      metrics.artifactLookedUp("hit");
      return null;
    }

    if (baselineOnDisk !== null && module.repository === undefined) {
      let baseline = shared.map(baselineRef);
      let result = await loadFirst(baseline);
      if (result === undefined) {
        baseline = scoped.map(baselineRef);
        result = await loadFirst(baseline, scopedKey(module));
      }
      if (result === null && baselineOnDisk === "improved")
        upgradeAndDiscard(job, baseline);
      if (result !== undefined) return result;
    }

    metrics.artifactLookedUp(missKind);
    job.progress.tier = "compiled";
    return await onMiss(job);
  };

  function upgradeAndDiscard(
    job: LoadJob,
    baseline: readonly ArtifactRef[],
  ): void {
    upgrades.start(job, async (upgrade) => {
      const failure = await onMiss(upgrade);
      if (failure === null)
        for (const { filePath } of baseline) await builder.discard(filePath);
      return failure;
    });
  }
}
