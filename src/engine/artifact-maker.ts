import { errorText } from "../common/errors.js";
import type {
  LogFields,
  Logger,
  ModuleFile,
  ModuleKind,
} from "../common/ports.js";
import type { ArtifactStore } from "./artifact-store.js";
import type { CompileExtras, Compiler, TakenSnapshot } from "./compiler.js";
import type { CompileFailure } from "./compiler-process.js";
import { type IncrementalCompile, scopedOf } from "./incremental-cache.js";
import { type ArtifactRef, nativeError, type NativeEngine } from "./native.js";

/** Compiles modules to artifacts that may be run. */
export interface ArtifactMaker {
  make(
    module: ModuleFile,
    kind: ModuleKind,
    wishes: ArtifactWishes,
  ): Promise<MadeArtifact | Unsealed | CompileFailure>;
  /** Removes a file that is no longer needed; one that stays is swept later. */
  discard(path: string): Promise<void>;
}

/** What an artifact is for. */
export interface ArtifactWishes extends Pick<
  CompileExtras,
  "demand" | "isForSnapshot"
> {
  /** To be had soon, and run slowly. It is sealed as {@link quickOf} says. */
  readonly quick?: boolean;
  /** False: whoever has loaded it discards it. */
  readonly isKept?: boolean;
  /** As in {@link CompileExtras.onSnapshot}. */
  readonly onSnapshot?: ((taken: TakenSnapshot) => void) | undefined;
  /** If the result is valid in its scope only, it is sealed as {@link scopedOf} says. */
  readonly incremental?: IncrementalCompile | undefined;
  readonly logFields: LogFields;
}

/** An artifact that is whole and authenticated. */
export interface MadeArtifact {
  readonly kind: "made";
  readonly artifact: ArtifactRef;
}

/** It was compiled, and cannot be put in place where it was written. */
export interface Unsealed {
  readonly kind: "unsealed";
  readonly text: string;
}

/**
 * What code of a module that was made quickly is called, on disk and in its seal: it runs half as fast, and
 * whoever looks for the other must not find it.
 */
export function quickOf({ filePath, digest }: ArtifactRef): ArtifactRef {
  return { filePath: `${filePath}.quick`, digest: `${digest}.quick` };
}

/** Makes the maker. When the cache directory cannot be written, it moves on to a temporary one. */
export function createArtifactMaker(
  native: NativeEngine,
  artifacts: ArtifactStore,
  compiler: Compiler,
  logger: Logger,
): ArtifactMaker {
  return {
    async make(module, kind, wishes) {
      const made = await makeOnce(module, kind, wishes);
      if (made.kind !== "unsealed") return made;
      artifacts.fallBack(made.text);
      return await makeOnce(module, kind, wishes);
    },
    discard,
  };

  async function makeOnce(
    module: ModuleFile,
    kind: ModuleKind,
    { quick = false, isKept = true, ...wishes }: ArtifactWishes,
  ): Promise<MadeArtifact | Unsealed | CompileFailure> {
    const { incremental } = wishes;
    const { digest } = module;
    const temporaryPath = artifacts.temporaryPath();
    const sparePath = artifacts.sparePath();
    try {
      const extras = { ...wishes, sparePath, quick };
      const outcome = await compiler.compile(
        ...[module, kind, temporaryPath, extras],
      );
      if (outcome !== null && outcome.kind !== "spared") return outcome;
      const written = outcome === null ? temporaryPath : sparePath;
      if (outcome !== null) artifacts.fallBack(outcome.text, sparePath);
      const filePath = isKept
        ? artifacts.pathBeside(written, digest)
        : artifacts.temporaryPath();
      const shared = { filePath, digest };
      const plain =
        incremental?.isScoped === true
          ? scopedOf(shared, incremental.scope)
          : shared;
      const artifact = quick ? quickOf(plain) : plain;
      await native.seal(written, kind, artifact);
      return { kind: "made", artifact };
    } catch (thrown) {
      return { kind: "unsealed", text: nativeError(thrown).text };
    } finally {
      for (const path of [temporaryPath, sparePath]) await discard(path);
    }
  }

  async function discard(path: string): Promise<void> {
    await artifacts.discard(path).catch((thrown: unknown) => {
      logger.debug(
        { path, reason: errorText(thrown) },
        "cannot remove a leftover",
      );
    });
  }
}
