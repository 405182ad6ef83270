import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";

import { errorText } from "../common/errors.js";
import type {
  CodeSearch,
  Digest,
  LogFields,
  Logger,
  Metrics,
  PublishedCode,
} from "../common/ports.js";
import type { ArtifactStore } from "./artifact-store.js";
import type { Compiler } from "./compiler.js";
import { SNAPSHOT_SUFFIX } from "./compiler-process.js";
import type { ModuleStore } from "./module-store.js";
import {
  type ArtifactRef,
  type NativeEngine,
  nativeError,
  type NativeModule,
} from "./native.js";

/**
 * Machine code that others have compiled. What was fetched is sealed with this server's own key, under a
 * name that has the public key by which it came: where that counts no more, nobody finds it.
 */
export interface PublishedModules {
  /** Where the code of a module may lie that came by a key that counts. */
  refsOf(digest: Digest): readonly PublishedRef[];
  /** What code for this processor is compatible with, the quickest first. */
  readonly compatibilityHashes: readonly string[];
  /**
   * Fetches what was found, and maps it. Null = it is of no use, or not wanted any more. Never rejects.
   * @param isWanted asked when the code is there
   */
  fetch(
    search: CodeSearch,
    digest: Digest,
    logFields: LogFields,
    isWanted: () => boolean,
  ): Promise<FetchedModule | null>;
  /** Whether the key still counts by which an artifact came. */
  isTrusted(ref: PublishedRef): boolean;
  /**
   * Gives a module the snapshot that came with it, or comes now.
   * @param snapshot null = only what lies here already
   */
  attachSnapshot(
    ref: PublishedRef,
    module: NativeModule,
    snapshot: PublishedCode | null,
  ): Promise<void>;
  /** Removes what came by keys that count no more, from memory and disk. Never rejects. */
  forgetUntrusted(): Promise<void>;
}

/** An artifact, and the key by which it came. */
export interface PublishedRef extends ArtifactRef {
  readonly signedBy: string;
}

/** A module that was just fetched. */
export interface FetchedModule {
  readonly ref: PublishedRef;
  readonly module: NativeModule;
  readonly snapshot: PublishedCode | null;
}

/** What {@link createPublishedModules} works with. */
export interface PublishedModulesParts {
  readonly native: NativeEngine;
  readonly artifacts: ArtifactStore;
  readonly compiler: Pick<Compiler, "unpack">;
  readonly store: ModuleStore;
  /** The fingerprints of the keys that count now. */
  readonly trustedKeys: () => ReadonlySet<string>;
  /** Of code that this processor runs, the quickest first. */
  readonly compatibilityHashes: readonly string[];
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, "codeObtained">;
}

const BY = ".by-";
const NAME = /^sha256-[0-9a-f]{64}\.by-(?<key>[0-9a-f]{64})/u;

export function createPublishedModules(
  parts: PublishedModulesParts,
): PublishedModules {
  const { artifacts, compiler, logger, metrics, native, store, trustedKeys } =
    parts;

  function refAt(path: string, digest: Digest, signedBy: string): PublishedRef {
    const key = signedBy.replace("sha256:", "");
    return {
      filePath: `${artifacts.pathBeside(path, digest)}${BY}${key}`,
      // The seal is over this: no code that came by another key, or was compiled here, can take its place.
      digest: `${digest}${BY}${key}`,
      signedBy,
    };
  }

  /** Where it lies now, sealed. */
  async function obtain(
    code: PublishedCode,
    digest: Digest,
    suffix = "",
  ): Promise<PublishedRef> {
    const temporaryPath = artifacts.temporaryPath();
    const ref = withSuffix(refAt(temporaryPath, digest, code.signedBy), suffix);
    const packedPath = artifacts.temporaryPath();
    try {
      await code.writeTo(packedPath);
      const failure = await compiler.unpack(code, packedPath, temporaryPath);
      if (failure !== null) throw new Error(failure.text);
      await native.seal(temporaryPath, code.kind, ref);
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

    async fetch(search, digest, logFields, isWanted) {
      const fields = { ...logFields, digest };
      const refuse = (reason: string): null => {
        metrics.codeObtained("refused");
        logger.warn(
          { ...fields, reason },
          "a module is compiled here, for its published code is no good",
        );
        return null;
      };
      if (search.kind === "refused") return refuse(search.reason);
      if (search.kind === "none") {
        metrics.codeObtained("compiled");
        logger.info(
          { ...fields, reason: search.reason },
          "a module is compiled here, for there is no published code to be used",
        );
        return null;
      }
      const { plain, snapshot } = search;
      try {
        const ref = await obtain(plain, digest);
        const module = await native.load(ref);
        if (!trustedKeys().has(plain.signedBy)) {
          module.dispose();
          await artifacts.discard(ref.filePath);
          return refuse("its signing key is no longer trusted");
        }
        if (!isWanted()) {
          module.dispose();
          metrics.codeObtained("compiled");
          return null;
        }
        metrics.codeObtained("published");
        logger.info(
          { ...fields, signedBy: plain.signedBy },
          "the published code of a module is used",
        );
        return { ref, module, snapshot };
      } catch (thrown) {
        return refuse(nativeError(thrown).text);
      }
    },

    async attachSnapshot(ref, module, snapshot) {
      const digest = ref.digest.slice(0, ref.digest.indexOf(BY)) as Digest;
      let mapped: NativeModule | undefined;
      try {
        mapped = await native
          .load(withSuffix(ref, SNAPSHOT_SUFFIX))
          .catch(async (thrown: unknown) => {
            if (snapshot === null) throw thrown;
            return await native.load(
              await obtain(snapshot, digest, SNAPSHOT_SUFFIX),
            );
          });
        if (trustedKeys().has(ref.signedBy)) module.useSnapshot(mapped);
      } catch (thrown) {
        logger.debug(
          { digest, reason: nativeError(thrown).text },
          "a module runs without snapshot",
        );
      } finally {
        // The module holds it, too.
        mapped?.dispose();
      }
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
            "cannot remove a leftover",
          );
        }
      }
    },
  };
}

function withSuffix(ref: PublishedRef, suffix: string): PublishedRef {
  return {
    ...ref,
    filePath: ref.filePath + suffix,
    digest: `${ref.digest}${suffix}`,
  };
}
