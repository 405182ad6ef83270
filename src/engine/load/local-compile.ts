import type { Digest, ModuleFile, ModuleHandle } from "../../common/ports.js";
import { isRepositoryPrefix } from "../../util/formats/repository-prefix.js";
import type { ArtifactLoader, UnusableArtifact } from "./artifact-loader.js";
import type {
  ArtifactBuilder,
  BuildOptions,
  BuiltArtifact,
} from "../compile/artifact-builder.js";
import { SMALL_MODULE_BYTES } from "../compile/compiler.js";
import type { CompilerOutcome } from "../compile/compiler-process.js";
import type { IncrementalCompile } from "../compile/incremental-cache.js";
import {
  checkError,
  compileError,
  transientFailure,
  type LoadFailure,
  moduleFailure,
} from "./load-failure.js";
import {
  type CompiledModulesParts,
  type LoadJob,
  type LoadStage,
  scopedKey,
} from "./load-job.js";
import { LOAD_ERROR_CAUSES } from "../retry.js";
import type { Upgrades } from "./upgrades.js";

/** Limits recompiles when another process replaces the artifact before this process loads it. */
const MAX_ATTEMPTS = 2;

type CheckedModule = Extract<CompilerOutcome, { kind: "done" }>;

interface LocalCompileParts extends CompiledModulesParts {
  readonly builder: ArtifactBuilder;
  readonly loader: ArtifactLoader;
  readonly upgrades: Upgrades;
}

/** The load stage that downloads, checks and compiles a module, and loads the resulting artifact. */
export function createLocalCompile(parts: LocalCompileParts): LoadStage {
  const { compiler, builder, loader, upgrades, clock } = parts;
  const { incremental = null, baselineOnDisk, ownRepositories = [] } = parts;

  return async (job) => {
    const { race, progress, isUpgrade } = job;
    if (job.knownFailure !== undefined) return job.knownFailure;
    const module = await race.run();
    if (module === null) return { kind: "unfetched" };
    if (job.signal?.aborted) return null;
    progress.compiling = true;
    progress.sinceMs = clock.monotonicMs();
    const checked = await compiler.check(module, job.demand);
    if (checked.kind !== "done") return checkError(checked);
    const optimize: LoadStage = async (next) => {
      // The file may have been evicted or moved before a retry.
      const file = next.isRetry ? await race.run() : module;
      if (file === null) return { kind: "unfetched" };
      const failure = await loadOptimized(file, checked, next);
      if (!next.signal?.aborted) return failure;
      next.progress.key = next.digest;
      return null;
    };
    const isLocalFile = job.module.repository === undefined;
    const isBaselineFirst =
      (parts.fastFirstCompile || isOwn(job.module)) &&
      module.sizeBytes > SMALL_MODULE_BYTES &&
      !isUpgrade &&
      (isLocalFile || baselineOnDisk !== "enough");
    if (!isBaselineFirst) return await optimize(job);
    const baselineFailure = await loadBaseline(module, checked, job);
    if (baselineFailure !== null) return await optimize(job);
    if (baselineOnDisk !== "enough") upgrades.start(job, optimize);
    return null;
  };

  /**
   * The loader has verified that the repository, or the operator's mirror of it, has the digest. A
   * tenant therefore gains nothing by naming it. An HTTP location has a scheme, and never matches.
   */
  function isOwn({ repository = "" }: ModuleHandle): boolean {
    return ownRepositories.some((own) => isRepositoryPrefix(own, repository));
  }

  /** Returns `undefined` if the module is compiled without the incremental cache. */
  function cacheFor(
    { sizeBytes }: ModuleFile,
    { moduleKind, fromGo = false }: CheckedModule,
    { module, race }: LoadJob,
    isBaseline: boolean,
  ): IncrementalCompile | undefined {
    // An edit changes most compiled functions of a Go module, and Winch can reuse code only for
    // components.
    if (fromGo || sizeBytes <= SMALL_MODULE_BYTES) return undefined;
    if (isBaseline && moduleKind !== "component") return undefined;
    // A tenant can reference a digest in another tenant's repository and supply the bytes from its
    // own repository.
    if (!race.isDeliveredBy(module.repository)) return undefined;
    return incremental?.(module, isBaseline ? "winch" : "cranelift");
  }

  /**
   * Compiles the module, and records in `job.progress` whether the artifact is shared by digest or
   * limited to its cache scope.
   */
  async function compile(
    module: ModuleFile,
    checked: CheckedModule,
    job: LoadJob,
    options: Pick<BuildOptions, "isKept" | "onSnapshot" | "isBaseline">,
  ): Promise<(BuiltArtifact & { readonly key: Digest }) | LoadFailure> {
    const { demand, digest, logFields, progress, signal } = job;
    const cache = cacheFor(module, checked, job, options.isBaseline === true);
    const file = { ...module, largeFunctions: checked.largeFunctions };
    const built = await builder.build(file, checked.moduleKind, {
      ...options,
      incremental: cache,
      demand,
      logFields,
      signal,
      yields: job.yields,
    });
    const key = cache?.isScoped === true ? scopedKey(job.module) : digest;
    progress.key = key;
    if (built.kind === "unsealed")
      return transientFailure("load-failed", built.text);
    return built.kind === "made" ? { ...built, key } : compileError(built);
  }

  /** Resolves to `null` once the baseline code is in memory. */
  async function loadBaseline(
    module: ModuleFile,
    checked: CheckedModule,
    job: LoadJob,
  ): Promise<LoadFailure | UnusableArtifact | null> {
    const isKept = baselineOnDisk === "enough";
    const built = await compile(module, checked, job, {
      isBaseline: true,
      isKept,
    });
    if (built.kind !== "made") return built;
    const { artifact, key } = built;
    const loaded = await loader.load(artifact, key, job);
    // Not awaited: the upgrade must be pending before a call leases this code.
    if (!isKept) void builder.discard(artifact.filePath);
    return loaded;
  }

  /** Resolves to `null` once the optimized code is in memory. */
  async function loadOptimized(
    module: ModuleFile,
    checked: CheckedModule,
    job: LoadJob,
  ): Promise<LoadFailure | null> {
    const { moduleKind, fromGo = false } = checked;
    const snapshots =
      fromGo && moduleKind !== "component" ? job.snapshots : null;
    for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
      const snapshot = snapshots?.expectFromCompile(
        job.digest,
        moduleKind,
        job,
      );
      const built = await compile(module, checked, job, {
        onSnapshot: snapshot?.onSnapshot,
      });
      if (built.kind !== "made") return built;
      const loaded = await loader.load(
        built.artifact,
        built.key,
        job,
        snapshot,
      );
      if (loaded?.kind !== "unusable") return loaded;
      switch (loaded.code) {
        // A process with another artifact key may have replaced the file before it was loaded.
        case "absent":
        case "stale":
          continue;
        // A recompile will probably fail the same way, and can take a minute.
        case "unmappable":
          return moduleFailure(
            LOAD_ERROR_CAUSES[loaded.code],
            "load-failed",
            "its compiled code cannot be mapped into memory",
            loaded.reason,
          );
        case "io":
        case "internal":
          return transientFailure("load-failed", loaded.reason);
      }
    }
    return transientFailure(
      "load-failed",
      "the artifact that was just compiled does not verify",
    );
  }
}
