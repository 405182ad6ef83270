import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";

import { errorText } from "../../common/errors.js";
import type {
  CodeDownload,
  PrecompiledLookup,
  Digest,
  LogFields,
  Logger,
  Metrics,
  PrecompiledCode,
} from "../../common/ports.js";
import type { ArtifactStore } from "./artifact-store.js";
import type { Compiler } from "../compile/compiler.js";
import { SNAPSHOT_SUFFIX } from "../compile/compiler-process.js";
import type { ModuleStore } from "../load/module-store.js";
import {
  type ArtifactRef,
  type NativeEngine,
  nativeError,
  type NativeModule,
} from "../native.js";

/**
 * Precompiled (AOT) code from registries. Downloaded code is sealed with an HMAC under this
 * server's artifact key, and its file name includes the signing key's fingerprint. Lookups
 * therefore stop finding the code once the signing key is no longer trusted.
 */
export interface PrecompiledModules {
  /** The paths at which a module's precompiled code may be stored, for every trusted key. */
  refsOf(digest: Digest): readonly PrecompiledRef[];
  /** The compatibility hashes that this CPU can run, fastest first. */
  readonly compatibilityHashes: readonly string[];
  /**
   * Downloads and memory-maps the code that the registry search found. Resolves to null if the code
   * is unusable or the download is cancelled. Never rejects.
   */
  fetch(
    search: PrecompiledLookup,
    digest: Digest,
    logFields: LogFields,
    observer: CodeDownload,
  ): Promise<FetchedModule | null>;
  /** Whether the artifact's signing key is still trusted. */
  isTrusted(ref: PrecompiledRef): boolean;
  /** Stores the snapshot that was published with a module's code. Rejects on any failure. */
  downloadSnapshot(snapshot: PrecompiledCode, digest: Digest): Promise<unknown>;
  /** Removes code whose signing key is no longer trusted from memory and disk. Never rejects. */
  forgetUntrusted(): Promise<void>;
}

/** A precompiled artifact and the fingerprint of its signing key. */
export interface PrecompiledRef extends ArtifactRef {
  readonly signedBy: string;
}

/** Precompiled code that has been mapped into memory. */
export interface FetchedModule {
  readonly ref: PrecompiledRef;
  readonly module: NativeModule;
  readonly snapshot: PrecompiledCode | null;
}

export interface PrecompiledModulesParts {
  readonly native: NativeEngine;
  readonly artifacts: ArtifactStore;
  readonly compiler: Pick<Compiler, "unpack">;
  readonly store: ModuleStore;
  /** Returns the fingerprints of the currently trusted keys. */
  readonly trustedKeys: () => ReadonlySet<string>;
  /** The compatibility hashes that this CPU can run, fastest first. */
  readonly compatibilityHashes: readonly string[];
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, "codeObtained">;
}

const SIGNER_INFIX = ".by-";
const NAME = /^sha256-[0-9a-f]{64}\.by-(?<key>[0-9a-f]{64})/u;

export function createPrecompiledModules(
  parts: PrecompiledModulesParts,
): PrecompiledModules {
  const { artifacts, compiler, logger, metrics, native, store, trustedKeys } =
    parts;

  function refAt(
    path: string,
    digest: Digest,
    signedBy: string,
  ): PrecompiledRef {
    const key = signedBy.replace("sha256:", "");
    return {
      filePath: `${path}${SIGNER_INFIX}${key}`,
      // The HMAC covers this string, so code that was signed by another key or compiled locally
      // cannot be substituted.
      digest: `${digest}${SIGNER_INFIX}${key}`,
      signedBy,
    };
  }

  /** Downloads, decompresses and seals the code, and returns its location. */
  async function download(
    code: PrecompiledCode,
    digest: Digest,
    suffix: string,
    observer?: CodeDownload,
  ): Promise<PrecompiledRef> {
    const temporaryPath = artifacts.temporaryPath();
    const finalPath = artifacts.finalPath(temporaryPath, digest);
    const ref = withSuffix(refAt(finalPath, digest, code.signedBy), suffix);
    const packedPath = artifacts.temporaryPath();
    try {
      await code.writeTo(packedPath, observer);
      const failure = await compiler.unpack(code, packedPath, temporaryPath);
      if (failure !== null) throw new Error(failure.text);
      await native.seal(temporaryPath, code.kind, ref);
      await artifacts.added(ref.filePath);
      return ref;
    } finally {
      for (const path of [packedPath, temporaryPath])
        await artifacts.discard(path).catch(() => undefined);
    }
  }

  return {
    refsOf: (digest) =>
      [...trustedKeys()].flatMap((signedBy) =>
        artifacts
          .pathsOf(digest)
          .map((filePath) => refAt(filePath, digest, signedBy)),
      ),

    compatibilityHashes: parts.compatibilityHashes,
    isTrusted: ({ signedBy }) => trustedKeys().has(signedBy),

    async fetch(search, digest, logFields, observer) {
      const fields = { ...logFields, digest };
      const refuse = (reason: string): null => {
        metrics.codeObtained("refused");
        logger.warn(
          { ...fields, reason },
          "precompiled code was rejected; compiling locally",
        );
        return null;
      };
      if (search.kind === "refused") return refuse(search.reason);
      if (search.kind === "none") {
        metrics.codeObtained("compiled");
        logger.info(
          { ...fields, reason: search.reason },
          "no usable precompiled code; compiling locally",
        );
        return null;
      }
      const { plain, snapshot } = search;
      try {
        const ref = await download(plain, digest, "", observer);
        const module = await native.load(ref);
        if (!trustedKeys().has(plain.signedBy)) {
          module.dispose();
          await artifacts.discard(ref.filePath);
          return refuse("its signing key is no longer trusted");
        }
        if (observer.signal.aborted) {
          module.dispose();
          metrics.codeObtained("compiled");
          return null;
        }
        metrics.codeObtained("published");
        logger.info(
          { ...fields, signedBy: plain.signedBy },
          "using precompiled code",
        );
        return { ref, module, snapshot };
      } catch (thrown) {
        if (!observer.signal.aborted) return refuse(nativeError(thrown).text);
        metrics.codeObtained("compiled");
        return null;
      }
    },

    async downloadSnapshot(snapshot, digest) {
      const ref = await download(snapshot, digest, SNAPSHOT_SUFFIX);
      if (!trustedKeys().has(ref.signedBy))
        await artifacts.discard(ref.filePath);
    },

    async forgetUntrusted() {
      const trusted = trustedKeys();
      store.dropWhere(
        ({ signedBy }) => signedBy !== null && !trusted.has(signedBy),
      );
      for (const directory of artifacts.directories()) {
        try {
          for (const name of await readdir(directory)) {
            const key = NAME.exec(name)?.groups?.["key"];
            if (key === undefined || trusted.has(`sha256:${key}`)) continue;
            await rm(join(directory, name), { force: true });
          }
        } catch (thrown) {
          logger.debug(
            { directory, reason: errorText(thrown) },
            "cannot remove a stale file",
          );
        }
      }
    },
  };
}

function withSuffix(ref: PrecompiledRef, suffix: string): PrecompiledRef {
  return {
    ...ref,
    filePath: ref.filePath + suffix,
    digest: `${ref.digest}${suffix}`,
  };
}
