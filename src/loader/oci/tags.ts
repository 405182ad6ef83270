import { LRUCache } from "lru-cache";
import type {
  Digest,
  LogFields,
  Logger,
  RequestScope,
  Warning,
} from "../../common/ports.js";
import {
  isUnreachable,
  LoaderError,
  textWithDetail,
  withDetail,
} from "../error.js";
import { awaitBackgroundWork } from "../single-flight.js";
import { detachedScope } from "../../common/request-scope.js";
import { createLogOnce } from "../../util/log-once.js";
import { entryLimit } from "../../util/lru.js";
import type { Image } from "./images/image.js";
import { accessRequest } from "./images/images.js";
import type { Puller } from "./registry.js";
import {
  createTagResolver,
  overruledTag,
  tagAccess,
  type TagQuery,
  type TagResolverDependencies,
} from "./tag-resolver.js";

export interface ResolvedTag {
  readonly image: Image;
  /**
   * A warning for users that the registry was unreachable and an earlier resolution was used;
   * otherwise null.
   */
  readonly warning: Warning | null;
}

/**
 * Resolves tags to images, with caching and outage fallback. If a step sets an expected digest, the
 * result is that image or an error.
 */
export interface Tags {
  /** @throws LoaderError, without the module's name in the message */
  resolve(
    tag: string,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ResolvedTag>;
}

export interface TagOptions {
  /** How long a resolution is reused. With 0, every request queries the registry. */
  readonly resolveIntervalMs: number;
  /**
   * Maximum age of an earlier resolution that is used while the registry is unreachable. Both 0 and
   * null disable this fallback. With 0, the operator's setting, errors name --max-tag-staleness;
   * with null they do not.
   */
  readonly maxStalenessMs: number | null;
  /**
   * Whether `maxStalenessMs` comes from --max-tag-staleness, so that messages name the flag.
   * Defaults to true.
   */
  readonly isStalenessFlag?: boolean;
}

export interface TagsDependencies extends TagResolverDependencies {
  readonly logger: Logger;
}

/** An outage after a refusal that also forbids the mirror's cached data. */
export class RefusedTagError extends LoaderError {}

const MAX_CACHE_ENTRIES = 10_000;

/** An ongoing outage of a tag's registry. */
interface Outage {
  /** The digest used during the outage. */
  readonly digest: Digest;
  /** Whether a function response has already included the outage warning. */
  isReported: boolean;
}

/** The cached image for a step during an outage, or the reason why there is none. */
type Fallback =
  | { readonly image: Image; readonly ageMs: number }
  | { readonly image: null; readonly reason: string };

export function createTags(options: TagOptions, parts: TagsDependencies): Tags {
  const { images, proofs, pointers, clock, logger, metrics } = parts;
  const resolver = createTagResolver(parts);
  /** Keyed by tag. */
  const outages = new LRUCache<string, Outage>(entryLimit(MAX_CACHE_ENTRIES));
  const logOnce = createLogOnce();
  /** The last digest of each tag, used to log when a tag moves. */
  const lastDigests = new LRUCache<string, Digest>(
    entryLimit(MAX_CACHE_ENTRIES),
  );

  async function findFallback(query: TagQuery): Promise<Fallback> {
    const { ref, expected, puller } = query;
    if (expected === null) return await findLastDigest(query);
    const image = await images.cached(expected, puller);
    if (image !== null) return { image, ageMs: 0 };
    const last = (await pointers.read(ref))?.digest ?? expected;
    const hint =
      last === expected ? "" : `, and the tag last resolved to ${last}`;
    return none(
      `module.oci.expectedDigest ${expected} is not in the cache for this step${hint}`,
    );
  }

  async function findLastDigest(query: TagQuery): Promise<Fallback> {
    const { ref, tag, puller } = query;
    const { isStalenessFlag = true, maxStalenessMs } = options;
    if (maxStalenessMs === null) return none("");
    if (maxStalenessMs === 0)
      return none("--max-tag-staleness 0 allows no earlier resolution");
    const pointer = await pointers.read(ref);
    if (pointer === null)
      return none("no earlier resolution of the tag is known");
    const { digest } = pointer;
    const other = puller.mirror ?? puller.upstream;
    const last = other ? await pointers.read(`${other}:${tag}`) : null;
    if (
      last &&
      last.resolvedAtMs > pointer.resolvedAtMs &&
      last.digest !== digest
    )
      return none(`the tag has since resolved to ${last.digest}`);
    const ageMs = Math.max(0, clock.nowMs() - pointer.resolvedAtMs);
    const age = `${Math.round(ageMs / 1000)} s`;
    if (ageMs > maxStalenessMs) {
      const maxSeconds = maxStalenessMs / 1000;
      return none(
        isStalenessFlag
          ? `the tag resolved to ${digest} ${age} ago, --max-tag-staleness allows ${maxSeconds} s`
          : `the tag resolved to ${digest} ${age} ago, which exceeds the limit of ${maxSeconds} s: retry when the registry is reachable, or pin a digest`,
      );
    }
    const image = await images.cached(digest, puller);
    if (image !== null) return { image, ageMs };
    return none(
      `the tag resolved to ${digest} ${age} ago, which is not in the cache for this step`,
    );
  }

  async function canFallBack(query: TagQuery): Promise<boolean> {
    if (query.puller.hasOtherRegistry === true) return true;
    const { image } = await findFallback(query);
    return image !== null && !(await wasRefused(query, image));
  }

  function wasRefused(query: TagQuery, image: Image | null): Promise<boolean> {
    const access = image
      ? accessRequest(image.digest, query.puller)
      : undefined;
    return proofs.wasRefused(tagAccess(query), access);
  }

  async function fallBack(
    query: TagQuery,
    cause: LoaderError,
    { logFields }: RequestScope,
  ): Promise<ResolvedTag> {
    const { ref, tag, expected, puller } = query;
    if (puller.needsFreshTag) throw cause;
    const fallback = await findFallback(query);
    if (await wasRefused(query, fallback.image)) {
      const error = withDetail(
        cause,
        "the registry refused the last request before the outage",
      );
      const { code, message, detail = "" } = error;
      const { mirror } = puller;
      throw mirror && (await proofs.wasRefused(overruledTag(mirror, tag)))
        ? new RefusedTagError(code, message, { cause, detail })
        : error;
    }
    // The reason goes in the detail, because it varies between replicas and over time.
    if (fallback.image === null) throw withDetail(cause, fallback.reason);
    const { image, ageMs } = fallback;
    const { digest } = image;
    const fields = { ...logFields, ref, digest, reason: textWithDetail(cause) };
    if (expected !== null) {
      metrics.tagResolved("cache");
      metrics.registryFallbackUsed("expected-digest");
      if (logOnce.shouldLog(ref, digest))
        logger.warn(
          fields,
          "registry is unreachable; using the cached expected digest",
        );
      return { image, warning: null };
    }
    metrics.tagResolved("pointer");
    metrics.registryFallbackUsed("last-digest");
    const outage = outageOf(ref, digest, { ...fields, ageMs });
    if (outage.isReported) return { image, warning: null };
    const age = `resolved ${Math.round(ageMs / 1000)} s ago`;
    const warning: Warning = {
      text: `${ref}: ${cause.message}; using ${digest}, which the tag last resolved to`,
      detail: withDetail(cause, age).detail ?? "",
      markReported() {
        outage.isReported = true;
      },
    };
    return { image, warning };
  }

  function outageOf(ref: string, digest: Digest, fields: LogFields): Outage {
    const known = outages.get(ref);
    if (known?.digest === digest) return known;
    const outage = { digest, isReported: false };
    outages.set(ref, outage);
    logger.warn(
      fields,
      "registry is unreachable; using the tag's last known digest",
    );
    return outage;
  }

  function logChanges(ref: string, digest: Digest, logFields: LogFields): void {
    logOnce.forget(ref);
    if (outages.delete(ref))
      logger.info({ ...logFields, ref, digest }, "registry is reachable again");
    const before = lastDigests.get(ref);
    if (before !== undefined && before !== digest)
      logger.info(
        { ...logFields, ref, digest, before },
        "tag resolves to a new digest",
      );
    lastDigests.set(ref, digest);
  }

  return {
    async resolve(tag, expected, puller, scope) {
      const ref = `${puller.at.location}:${tag}`;
      const query = { ref, tag, expected, puller };
      const recent = await resolver.recent(query, options.resolveIntervalMs);
      if (recent !== null) {
        metrics.tagResolved("cache");
        return { image: recent, warning: null };
      }
      const resolving = canFallBack(query).then((hasFallback) =>
        resolver.resolve(query, detachedScope(scope), hasFallback),
      );
      try {
        const image = await awaitBackgroundWork(resolving, scope, clock);
        logChanges(ref, image.digest, scope.logFields);
        return { image, warning: null };
      } catch (thrown) {
        if (!isUnreachable(thrown)) throw thrown;
        return await fallBack(query, thrown, scope);
      }
    },
  };
}

function none(reason: string): Fallback {
  return { image: null, reason };
}
