import { LRUCache } from "lru-cache";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import {
  isCausedByOutage,
  type LoaderError,
  textWithDetail,
} from "../error.js";
import {
  createMirrorLookup,
  allowsFallback,
  type MirrorOptions,
  withMirrorFailure,
} from "./mirror-lookup.js";
import type {
  OciContext,
  OciModules,
  OciSource,
  ResolvedOciModule,
} from "./oci.js";
import type { Mirroring } from "../oci/registry.js";
import { RefusedTagError } from "../oci/tags.js";
import type { IsPlainHttp } from "../reference/registry-scheme.js";
import { detachedScope } from "../../common/request-scope.js";
import { createLogReminder } from "../../util/log-once.js";

export interface MirroredModulesDeps {
  /** Resolves a source at the registry in its reference, without mirror lookup. */
  readonly modules: OciModules;
  readonly isPlainHttp: IsPlainHttp;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long a mirror is skipped for a digest that it failed to serve. */
const SKIP_MIRROR_MS = 10 * 60_000;
const MAX_SKIPPED = 2_000;

/**
 * Resolves modules at their registry's mirror first. A mirror is a separate location with its own
 * access records, and is accessed with the runtime's own credential for that mirror. The result
 * keeps the reference that the step specified.
 */
export function createMirroredModules(
  options: MirrorOptions,
  deps: MirroredModulesDeps,
): OciModules {
  const { clock, isPlainHttp, logger, modules } = deps;
  const mirrorRefOf = createMirrorLookup(options, isPlainHttp);
  const skippedAtMs = new LRUCache<string, number>({ max: MAX_SKIPPED });
  /** The references for which a mirror's cached data can replace the upstream registry. */
  const servedByMirror = new LRUCache<string, true>({ max: MAX_SKIPPED });
  const logOnce = createLogReminder(clock);

  function isRecent(atMs: number | undefined): boolean {
    return atMs !== undefined && clock.monotonicMs() - atMs < SKIP_MIRROR_MS;
  }

  /** Skips the mirror for this digest for a while, and logs a rate-limited warning per mirror. */
  function skipMirror({ ref }: OciSource, failure: LoaderError): void {
    if (ref.digest !== null) skippedAtMs.set(ref.text, clock.monotonicMs());
    // A missing module is normal for a mirror.
    if (failure.code === "module-not-found") return;

    if (!logOnce.shouldLog(ref.registry)) return;
    logger.warn(
      {
        mirror: ref.registry,
        code: failure.code,
        reason: textWithDetail(failure),
      },
      "mirror failed; falling back to the upstream registry",
    );
  }

  return {
    async resolve(source, context, scope) {
      const { credentials: name } = source;
      // A missing step credential must be reported even if the mirror has the module.
      const lacksCredential =
        name !== null && context.credentialOf(name) === null;
      const ref = lacksCredential ? null : mirrorRefOf(source.ref);
      if (ref === null) return await modules.resolve(source, context, scope);
      const atMirror = { ...source, ref, credentials: null };
      if (options.mirrorOnly)
        return withOriginalName(
          source,
          await modules.resolve(atMirror, context, scope),
        );

      const resolveUpstream = (digest: Digest) =>
        modules.resolve(
          pinnedTo(source, digest),
          context,
          detachedScope(scope),
        );
      const key = `${source.ref.text} ${source.expectedDigest ?? ""}`;
      const resolveAtMirror = async (how: Mirroring) => {
        const mirroring = { ...how, upstream: source.ref.location };
        const either: OciContext = { ...context, upstream: source, mirroring };
        const found = await modules.resolve(atMirror, either, scope);
        servedByMirror.set(key, true);
        return found;
      };
      let failure: LoaderError | null = null;
      if (!isRecent(skippedAtMs.get(atMirror.ref.text))) {
        try {
          // The upstream registry comes before the mirror's cached data.
          const found = await resolveAtMirror({
            hasOtherRegistry: true,
            needsFreshTag: true,
          });
          return withOriginalName(
            source,
            withUpstreamFallback(found, resolveUpstream),
          );
        } catch (thrown) {
          if (!allowsFallback(thrown)) throw thrown;
          skipMirror(atMirror, thrown);
          failure = thrown;
        }
      }
      try {
        const hasOtherRegistry = servedByMirror.has(key);
        const mirroring = { mirror: ref.location, hasOtherRegistry };
        return await modules.resolve(source, { ...context, mirroring }, scope);
      } catch (thrown) {
        // The module may be copied to the mirror to fix this failure.
        skippedAtMs.delete(atMirror.ref.text);
        // If the upstream registry is unavailable too, accept the mirror's cached data. A skipped
        // mirror is always tried, because another step's call may have caused the skip.
        if (failure !== null && !isCausedByOutage(thrown))
          throw withMirrorFailure(thrown, failure);
        try {
          const needsFreshTag = thrown instanceof RefusedTagError;
          return withOriginalName(
            source,
            await resolveAtMirror({ needsFreshTag }),
          );
        } catch {
          servedByMirror.delete(key);
          throw withMirrorFailure(thrown, failure);
        }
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

/** Restores the step's original reference, which policies, signatures and messages use. */
function withOriginalName(
  { ref }: OciSource,
  found: ResolvedOciModule,
): ResolvedOciModule {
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

/**
 * Falls back to the upstream registry if the mirror later fails to serve the module or its
 * manifest.
 */
function withUpstreamFallback(
  found: ResolvedOciModule,
  resolveUpstream: (digest: Digest) => Promise<ResolvedOciModule>,
): ResolvedOciModule {
  const either = async <T>(
    take: (from: ResolvedOciModule) => Promise<T>,
  ): Promise<T> => {
    try {
      return await take(found);
    } catch (thrown) {
      if (!allowsFallback(thrown)) throw thrown;
      return await take(await resolveUpstream(found.imageDigest));
    }
  };
  return {
    ...found,
    module: {
      ...found.module,
      locate: () => either(({ module }) => module.locate()),
    },
    readModuleManifest: (readScope) =>
      either((from) => from.readModuleManifest(readScope)),
  };
}
