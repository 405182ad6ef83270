import { dirname, join } from "node:path";

import { errorText } from "../../common/errors.js";
import type { LogFields, Logger, ModuleKind } from "../../common/ports.js";
import { temporaryName } from "../../util/atomic-file.js";
import type { ArtifactStore } from "../artifacts/artifact-store.js";
import { PREEMPTED } from "./compile-jobs.js";
import type { CompileExtras, Compiler } from "./compiler.js";
import type { SnapshotResult } from "./snapshot-job.js";
import type { CompileFailure } from "./compiler-process.js";
import { type IncrementalCompile, scopedRef } from "./incremental-cache.js";
import type { CheckedFile } from "./large-functions.js";
import { type ArtifactRef, nativeError, type NativeEngine } from "../native.js";

/** Compiles modules to artifacts and seals them with an HMAC, so that they can be loaded. */
export interface ArtifactBuilder {
  build(
    module: CheckedFile,
    kind: ModuleKind,
    options: BuildOptions,
  ): Promise<BuiltArtifact | SealFailure | CompileFailure>;
  /** Removes a file that is no longer needed. If that fails, a later sweep removes it. */
  discard(path: string): Promise<void>;
}

export interface BuildOptions extends Pick<
  CompileExtras,
  "demand" | "signal" | "yields"
> {
  /**
   * Requests baseline code, which compiles fast and runs slowly. It is sealed under
   * {@link baselineRef}.
   */
  readonly isBaseline?: boolean;
  /** If false, the artifact is temporary and the caller discards it after loading. Default true. */
  readonly isKept?: boolean;
  /** See {@link CompileExtras.onSnapshot}. */
  readonly onSnapshot?: ((taken: SnapshotResult) => void) | undefined;
  /**
   * Enables incremental compilation. An artifact that is valid only in its cache scope is sealed
   * under {@link scopedRef}.
   */
  readonly incremental?: IncrementalCompile | undefined;
  readonly logFields: LogFields;
}

/** A complete, sealed artifact. */
export interface BuiltArtifact {
  readonly kind: "made";
  readonly artifact: ArtifactRef;
}

/** The compile succeeded, but the artifact could not be sealed and renamed. */
export interface SealFailure {
  readonly kind: "unsealed";
  readonly text: string;
}

/**
 * The name of a module's baseline artifact, on disk and in its HMAC. Baseline code runs at half
 * speed, so a lookup for optimized code must not find it.
 */
export function baselineRef({ filePath, digest }: ArtifactRef): ArtifactRef {
  return { filePath: `${filePath}.quick`, digest: `${digest}.quick` };
}

/** The builder falls back to a temporary directory if the cache directory is not writable. */
export function createArtifactBuilder(
  native: NativeEngine,
  artifacts: ArtifactStore,
  compiler: Compiler,
  logger: Logger,
): ArtifactBuilder {
  return {
    async build(module, kind, options) {
      const built = await buildUntilNotPreempted(module, kind, options);
      if (built.kind !== "unsealed") return built;
      artifacts.fallBack(built.text);
      return await buildUntilNotPreempted(module, kind, options);
    },
    discard,
  };

  async function buildUntilNotPreempted(
    ...args: Parameters<ArtifactBuilder["build"]>
  ): ReturnType<ArtifactBuilder["build"]> {
    for (;;) {
      const built = await buildOnce(...args);
      if (built !== PREEMPTED) return built;
    }
  }

  async function buildOnce(
    module: CheckedFile,
    kind: ModuleKind,
    { isBaseline = false, isKept = true, ...options }: BuildOptions,
  ): Promise<BuiltArtifact | SealFailure | CompileFailure> {
    const { incremental } = options;
    const { digest } = module;
    const temporaryPath = artifacts.temporaryPath();
    const sparePath = artifacts.sparePath();
    const unneededPaths = new Set([temporaryPath, sparePath]);
    // The snapshot is written beside the artifact, and its receiver discards the spare directory.
    // It must not do that before the artifact has left.
    let onBuilt = (): void => undefined;
    const built = new Promise<void>((resolve) => (onBuilt = resolve));
    const onSnapshot =
      options.onSnapshot &&
      ((result: SnapshotResult) =>
        void built.then(() => options.onSnapshot?.(result)));
    try {
      const extras = { ...options, sparePath, isBaseline, onSnapshot };
      const outcome = await compiler.compile(
        module,
        kind,
        temporaryPath,
        extras,
      );
      if (outcome !== null && outcome.kind !== "spared") return outcome;
      const written = outcome === null ? temporaryPath : sparePath;
      if (outcome !== null) artifacts.fallBack(outcome.text);
      const finalPath = artifacts.finalPath(written, digest);
      const filePath = isKept
        ? finalPath
        : join(dirname(finalPath), temporaryName());
      const shared = { filePath, digest };
      const plain =
        incremental?.isScoped === true
          ? scopedRef(shared, incremental.scope)
          : shared;
      const artifact = isBaseline ? baselineRef(plain) : plain;
      await native.seal(written, kind, artifact);
      await artifacts.added(artifact.filePath);
      if (outcome !== null && onSnapshot) unneededPaths.delete(sparePath);
      return { kind: "made", artifact };
    } catch (thrown) {
      return { kind: "unsealed", text: nativeError(thrown).text };
    } finally {
      onBuilt();
      for (const path of unneededPaths) await discard(path);
    }
  }

  async function discard(path: string): Promise<void> {
    await artifacts.discard(path).catch((thrown: unknown) => {
      logger.debug(
        { path, reason: errorText(thrown) },
        "cannot remove a stale file",
      );
    });
  }
}
