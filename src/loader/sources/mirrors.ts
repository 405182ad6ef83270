import { LRUCache } from "lru-cache";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import { isUnreachable, LoaderError, textWithDetail } from "../error.js";
import {
  createMirrorLookup,
  isMadeUpFor,
  type MirrorOptions,
  withMirror,
} from "./mirror-lookup.js";
import type { FoundInRegistry, OciModules, OciSource } from "./oci.js";
import type { IsPlainHttp } from "../reference/registry-scheme.js";
import { detachedScope } from "../../common/request-scope.js";
import { createLogOnce } from "../../util/log-once.js";

/** What {@link createMirroredModules} works with. */
export interface MirroredModulesParts {
  /** Finds modules where a source says. */
  readonly modules: OciModules;
  /** The same, without falling back to what a tag led to before: there is somebody else to ask. */
  readonly freshModules: OciModules;
  readonly isPlainHttp: IsPlainHttp;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long a mirror is not asked again for a digest that it did not give. */
const PASSED_OVER_MS = 10 * 60_000;
const SAID_AGAIN_MS = 10 * 60_000;
const MAX_REMEMBERED = 2_000;

/**
 * Finds modules in the mirrors of their registries first. A mirror is a place of its own, and so are
 * the proofs of who may have what it delivered; it is asked with the runtime's own credential for it.
 * What is found is called by the name that the step gave it.
 */
export function createMirroredModules(
  options: MirrorOptions,
  parts: MirroredModulesParts,
): OciModules {
  const { clock, freshModules, isPlainHttp, logger, modules } = parts;
  const atMirrorOf = createMirrorLookup(options, isPlainHttp);
  const passedOverAtMs = new LRUCache<string, number>({ max: MAX_REMEMBERED });
  const logOnce = createLogOnce({
    afterMs: SAID_AGAIN_MS,
    nowMs: () => clock.monotonicMs(),
  });

  function isRecent(atMs: number | undefined): boolean {
    return atMs !== undefined && clock.monotonicMs() - atMs < PASSED_OVER_MS;
  }

  /** Whoever set a mirror up wants to know that it is of no use, and not for every module. */
  function passOver({ ref }: OciSource, failure: LoaderError): void {
    if (ref.digest !== null) passedOverAtMs.set(ref.text, clock.monotonicMs());
    // That a mirror lacks something is its everyday life.
    if (failure.code === "module-not-found") return;

    if (!logOnce.shouldLog(ref.registry)) return;
    logger.warn(
      {
        mirror: ref.registry,
        code: failure.code,
        reason: textWithDetail(failure),
      },
      "a mirror was of no use, the registry itself is asked",
    );
  }

  return {
    async resolve(source, context, scope) {
      const { credentials: name } = source;
      // That the step lacks a credential it names is said whoever has the module.
      const lacksCredential =
        name !== null && context.credentialOf(name) === null;
      const ref = lacksCredential ? null : atMirrorOf(source.ref);
      if (ref === null) return await modules.resolve(source, context, scope);
      const atMirror = { ...source, ref, credentials: null };
      if (options.mirrorOnly)
        return named(source, await modules.resolve(atMirror, context, scope));

      const atOrigin = (digest: Digest) =>
        modules.resolve(
          pinnedTo(source, digest),
          context,
          detachedScope(scope),
        );
      const either = { ...context, alsoAt: source };
      let failure: LoaderError | null = null;
      if (!isRecent(passedOverAtMs.get(atMirror.ref.text))) {
        try {
          const found = await freshModules.resolve(atMirror, either, scope);
          return named(source, orElse(found, atOrigin));
        } catch (thrown) {
          if (!isMadeUpFor(thrown)) throw thrown;
          passOver(atMirror, thrown);
          failure = thrown;
        }
      }
      try {
        return await modules.resolve(source, context, scope);
      } catch (thrown) {
        if (!isSilence(thrown)) throw withMirror(thrown, failure);
        // Nobody answers: now what the mirror said before is good enough.
        return await modules
          .resolve(atMirror, either, scope)
          .then((found) => named(source, found))
          .catch(() => {
            throw withMirror(thrown, failure);
          });
      }
    },
  };
}

function pinnedTo(source: OciSource, digest: Digest): OciSource {
  const { location } = source.ref;
  const ref = {
    ...source.ref,
    tag: null,
    digest,
    text: `${location}@${digest}`,
  };
  return { ...source, ref, expectedDigest: null };
}

/** With the name that the step gave it, which policies, signatures and people go by. */
function named({ ref }: OciSource, found: FoundInRegistry): FoundInRegistry {
  const digest = ref.digest === null ? `@${found.imageDigest}` : "";
  const description = `OCI ${ref.text}${digest}`;
  const { module } = found;
  return {
    ...found,
    module: {
      ...module,
      description,
      locate: async () => ({ ...(await module.locate()), description }),
    },
  };
}

/** What the mirror does not deliver when it is needed comes from where it is kept. */
function orElse(
  found: FoundInRegistry,
  atOrigin: (digest: Digest) => Promise<FoundInRegistry>,
): FoundInRegistry {
  const either = async <T>(
    take: (from: FoundInRegistry) => Promise<T>,
  ): Promise<T> => {
    try {
      return await take(found);
    } catch (thrown) {
      if (!isMadeUpFor(thrown)) throw thrown;
      return await take(await atOrigin(found.imageDigest));
    }
  };
  return {
    ...found,
    module: {
      ...found.module,
      locate: () => either(({ module }) => module.locate()),
    },
    readModuleManifest: (asking) =>
      either((from) => from.readModuleManifest(asking)),
  };
}

/** Nobody answered, whether or not the module is here. */
function isSilence(thrown: unknown): boolean {
  return (
    isUnreachable(thrown) ||
    (thrown instanceof LoaderError && thrown.code === "access-unproven")
  );
}
