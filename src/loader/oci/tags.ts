import { LRUCache } from "lru-cache";
import type {
  Clock,
  Digest,
  LogFields,
  Logger,
  Metrics,
  RequestScope,
  Warning,
} from "../../common/ports.js";
import {
  isRefusal,
  isUnreachable,
  isWithoutModule,
  type LoaderError,
  refuse,
  textWithDetail,
  withDetail,
  withRedirect,
} from "../error.js";
import { createFlights, FAILURE_HOLDS_MS } from "../single-flight.js";
import type { Proofs, Refusable } from "../cache/access-checks.js";
import { whatIs } from "../transport/delivered-bytes.js";
import type { PointerStore } from "../store/pointer-store.js";
import { createLogOnce } from "../../util/log-once.js";
import type { Image } from "./images/image.js";
import type { Images } from "./images/images.js";
import {
  type NamedPart,
  partInImage,
  partInManifest,
} from "./images/named-part.js";
import type { PackedModules } from "./images/packed-modules.js";
import type { Puller, Registry } from "./registry.js";
import {
  askedKey,
  createTagQuestions,
  type ImageAnswer,
  pointerKey,
  type TagAnswer,
  type TagReference,
} from "./tag-questions.js";

/** What a tag leads to. */
export interface ResolvedTag {
  readonly image: Image;
  /** What users should know: the registry gave no answer. `null` = nothing. */
  readonly warning: Warning | null;
}

/** Tags lead to images. Where a step expects a digest, its tag leads to that image or to an error. */
export interface Tags {
  /**
   * The image that a tag leads to.
   * @param expected the step's module.oci.expectedDigest; null = it has none
   * @throws LoaderError, its reason alone; expected-digest-mismatch
   */
  resolve(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ResolvedTag>;
}

/** What the operator set. */
export interface TagOptions {
  /** How long a resolution may be used again; 0 = every request asks. */
  readonly resolveIntervalMs: number;
  /**
   * The greatest age of an earlier resolution that is used while the registry gives no answer; 0 = the
   * operator allows none; null = the caller wants none.
   */
  readonly maxStalenessMs: number | null;
  /** Whether the cache is used at all while the registry gives no answer; true by default. */
  readonly usesEarlier?: boolean;
  /** Whether `maxStalenessMs` is from --max-tag-staleness, which messages then name; true by default. */
  readonly isStalenessFlag?: boolean;
}

/** What {@link createTags} works with. */
export interface TagsParts {
  readonly registry: Registry;
  readonly images: Images;
  readonly packed: Pick<PackedModules, "isFileOf">;
  readonly proofs: Proofs;
  readonly pointers: PointerStore;
  /** The time limit of one question to a registry. */
  readonly budgetMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

const MAX_REMEMBERED = 10_000;

/** A resolution that may be used again until `resolveIntervalMs` is over. */
interface Reusable {
  readonly digest: Digest;
  readonly askedAtMs: number;
}

/** An outage of a tag's registry. */
interface Outage {
  /** Of the image that is used meanwhile. */
  readonly digest: Digest;
  /** Whether users have had the warning. */
  isSaid: boolean;
}

/** An answer about a tag, and when the question was asked. */
interface Asked<A> {
  readonly answer: A;
  readonly askedAtUnixMs: number;
  readonly askedAtMs: number;
}

type Resolution = Asked<ImageAnswer>;

export function createTags(options: TagOptions, parts: TagsParts): Tags {
  const { images, packed, proofs, pointers, clock, logger, metrics } = parts;
  const questions = createTagQuestions(parts);
  const flightsOptions = {
    budgetMs: parts.budgetMs,
    failureHoldsMs: FAILURE_HOLDS_MS,
    // Whoever asks for a tag wants to know what it is now, if there is anybody to tell.
    isRemembered: isUnreachable,
  };
  const flights = createFlights<Asked<TagAnswer>>(flightsOptions, clock);
  const deliveries = createFlights<Resolution>(flightsOptions, clock);
  const reusable = new LRUCache<string, Reusable>({ max: MAX_REMEMBERED });
  /** Outages that go on, by tag. */
  const outages = new LRUCache<string, Outage>({ max: MAX_REMEMBERED });
  const logOnce = createLogOnce();
  /** The digest that each tag led to last, so that the log can say when a tag is moved. */
  const seen = new LRUCache<string, Digest>({ max: MAX_REMEMBERED });
  /**
   * The part of a manifest whose digest a step expects, though it should expect the manifest's own; by both
   * digests. Only a manifest that was just delivered can be searched for it.
   */
  const misnamed = new LRUCache<string, NamedPart>({ max: MAX_REMEMBERED });

  async function otherThanExpected(
    answer: TagAnswer,
    expected: Digest,
    puller: Puller,
  ): Promise<LoaderError> {
    const { digest, sentOnTo } = answer;
    const mismatch = (actual: string) =>
      refuse(
        "expected-digest-mismatch",
        `${actual}, module.oci.expectedDigest is ${expected}`,
      );
    if (sentOnTo !== null)
      return withRedirect(
        mismatch("the tag resolves to other content on another server"),
        sentOnTo,
      );
    // The digest of a generated page changes with every response.
    const page =
      answer.kind === "manifest" ? whatIs(answer.manifest.bytes) : null;
    if (page !== null)
      return withDetail(
        mismatch(`the response for the tag is ${page}`),
        `got ${digest}`,
      );
    // Whether the part is known depends on this replica's cache.
    const part = await partOf(answer, expected, puller);
    return withDetail(
      mismatch(`the tag leads to ${digest}`),
      part === null ? "" : misnaming(part),
    );
  }

  async function partOf(
    answer: TagAnswer,
    expected: Digest,
    puller: Puller,
  ): Promise<NamedPart | null> {
    const key = `${answer.digest} ${expected}`;
    const part =
      misnamed.get(key) ??
      (answer.kind === "manifest"
        ? partInManifest(answer.manifest.bytes, expected)
        : null);
    if (part !== null) {
      misnamed.set(key, part);
      return part;
    }
    const image =
      answer.kind === "image"
        ? answer.image
        : await images.cached(answer.digest, puller);
    return image && partInImage(image, expected, packed);
  }

  async function ask(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Resolution> {
    const key = askedKey(ref, puller);
    const { answer, ...asked } = await flights.share(
      key,
      (own) => timed(() => questions.ask(ref, expected, puller, own)),
      scope,
    );
    metrics.tagResolved("registry");
    if (answer.kind !== "digest") return { answer, ...asked };
    if (expected !== null && expected !== answer.digest)
      throw await otherThanExpected(answer, expected, puller);
    return await deliveries.share(
      key,
      (own) => timed(() => questions.fetch(ref, puller, own)),
      scope,
    );
  }

  async function timed<A>(question: () => Promise<A>): Promise<Asked<A>> {
    const askedAtUnixMs = clock.nowMs();
    const askedAtMs = clock.monotonicMs();
    return { answer: await question(), askedAtUnixMs, askedAtMs };
  }

  /** The last resolution of a tag, if it may be used again; null = the registry must be asked. */
  async function reuse(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
  ): Promise<ResolvedTag | null> {
    const known = reusable.get(askedKey(ref, puller));
    if (known === undefined) return null;
    if (clock.monotonicMs() - known.askedAtMs >= options.resolveIntervalMs)
      return null;
    // The tag may have been moved, and the expected digest with it.
    if (expected !== null && expected !== known.digest) return null;
    const { digest } = known;
    const { at, identity } = puller;
    // Access must be proved again now and then, and a question about the tag does that.
    const claim = { place: at.location, digest, identity };
    if ((await proofs.standing(claim)) !== "proved") return null;
    const image = await images.cached(digest, puller);
    if (image === null) return null;
    metrics.tagResolved("cache");
    return { image, warning: null };
  }

  async function imageOf(
    answer: ImageAnswer,
    ref: TagReference,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Image> {
    switch (answer.kind) {
      case "image":
        return answer.image;
      case "refusal":
        throw answer.refusal;
      case "manifest":
        try {
          return await images.keep(answer.manifest, puller, scope);
        } catch (thrown) {
          if (isWithoutModule(thrown))
            questions.setRefusal(ref, answer.digest, puller, thrown);
          throw thrown;
        }
    }
  }

  /** The image of a registry's answer, after everything that is remembered of the tag is brought up to date. */
  async function accept(
    ref: TagReference,
    expected: Digest | null,
    { answer, askedAtMs, askedAtUnixMs }: Resolution,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ResolvedTag> {
    const { logFields } = scope;
    const { digest } = answer;
    if (expected !== null && digest !== expected)
      throw await otherThanExpected(answer, expected, puller);
    const image = await imageOf(answer, ref, puller, scope);
    if (options.resolveIntervalMs > 0)
      reusable.set(askedKey(ref, puller), { digest, askedAtMs });
    await proofs.setRefused(tagOf(ref, puller), false);
    const key = pointerKey(ref);
    logOnce.forget(pointerKey(ref));
    if (outages.delete(key))
      logger.info(
        { ...logFields, ref: key, digest },
        "the registry answers again",
      );
    const before = seen.get(key);
    if (before !== undefined && before !== digest)
      logger.info(
        { ...logFields, ref: key, digest, before },
        "a tag was moved",
      );
    seen.set(key, digest);
    // The pointer is for steps that expect no digest, so only they move it.
    if (expected === null) await pointers.write(key, digest, askedAtUnixMs);
    return { image, warning: null };
  }

  /** The expected image, from the cache, while the registry gives no answer. */
  async function fallBackToExpected(
    ref: TagReference,
    expected: Digest,
    cause: LoaderError,
    puller: Puller,
    { logFields }: RequestScope,
  ): Promise<ResolvedTag> {
    const image = await images.cached(expected, puller);
    if (image === null) {
      throw withDetail(
        cause,
        `module.oci.expectedDigest ${expected} is not in the cache for this step${await whatElse(ref, expected)}`,
      );
    }
    metrics.tagResolved("cache");
    if (logOnce.shouldLog(pointerKey(ref), expected)) {
      logger.info(
        {
          ...logFields,
          ref: pointerKey(ref),
          digest: expected,
          reason: textWithDetail(cause),
        },
        "the registry gives no answer, the expected digest is in the cache",
      );
    }
    return { image, warning: null };
  }

  async function whatElse(
    ref: TagReference,
    expected: Digest,
  ): Promise<string> {
    const pointer = await pointers.read(pointerKey(ref));
    return pointer === null || pointer.digest === expected
      ? ""
      : `, and the tag led to ${pointer.digest} when it was last resolved`;
  }

  /** The image that the tag led to last, from the cache, while the registry gives no answer. */
  async function fallBackToPointer(
    ref: TagReference,
    cause: LoaderError,
    puller: Puller,
    { logFields }: RequestScope,
  ): Promise<ResolvedTag> {
    const key = pointerKey(ref);
    // Why the cache cannot help differs between replicas, and with time.
    const unreachable = (why: string) => withDetail(cause, why);
    if (options.maxStalenessMs === null) throw cause;
    if (options.maxStalenessMs === 0)
      throw unreachable("--max-tag-staleness 0 allows no earlier resolution");
    const pointer = await pointers.read(key);
    if (pointer === null)
      throw unreachable("no earlier resolution of the tag is known");
    const { digest } = pointer;
    const ageMs = Math.max(0, clock.nowMs() - pointer.resolvedAtMs);
    const age = `${Math.round(ageMs / 1000)} s`;
    if (ageMs > options.maxStalenessMs) {
      const maxSeconds = options.maxStalenessMs / 1000;
      throw unreachable(
        options.isStalenessFlag === false
          ? `the tag led to ${digest} ${age} ago, too long ago to go by (at most ${maxSeconds} s): try again when the registry answers, or pin a digest`
          : `the tag led to ${digest} ${age} ago, --max-tag-staleness allows ${maxSeconds} s`,
      );
    }
    const image = await images.cached(digest, puller);
    if (image === null)
      throw unreachable(
        `the tag led to ${digest} ${age} ago, which is not in the cache for this step`,
      );
    metrics.tagResolved("pointer");
    const outage = outageOf(key, digest, {
      ...logFields,
      ageMs,
      reason: textWithDetail(cause),
    });
    if (outage.isSaid) return { image, warning: null };
    const text = `${key}: ${cause.message}; using ${digest}, which the tag last resolved to`;
    const { detail = "" } = withDetail(cause, `resolved ${age} ago`);
    return {
      image,
      warning: {
        text,
        detail,
        said() {
          outage.isSaid = true;
        },
      },
    };
  }

  function outageOf(key: string, digest: Digest, fields: LogFields): Outage {
    const known = outages.get(key);
    if (known?.digest === digest) return known;
    const outage = { digest, isSaid: false };
    outages.set(key, outage);
    logger.warn(
      { ref: key, digest, ...fields },
      "the registry gives no answer, a tag's last known digest is used",
    );
    return outage;
  }

  /** Takes a tag from a puller whom its registry refused: the next outage must not give it back to him. */
  async function disown(
    ref: TagReference,
    expected: Digest | null,
    puller: Puller,
    refusal: LoaderError,
  ): Promise<void> {
    reusable.delete(askedKey(ref, puller));
    await proofs.setRefused(tagOf(ref, puller), true);
    if (puller.credential === null) return;
    if (refusal.code !== "registry-auth-failed") return;
    const pointer = await pointers.read(pointerKey(ref));
    for (const digest of [expected, pointer?.digest ?? null])
      if (digest !== null) await images.refused(digest, puller);
  }

  return {
    async resolve(ref, expected, puller, scope) {
      const reused = await reuse(ref, expected, puller);
      if (reused !== null) return reused;
      try {
        const resolution = await ask(ref, expected, puller, scope);
        return await accept(ref, expected, resolution, puller, scope);
      } catch (thrown) {
        if (!isUnreachable(thrown)) {
          if (isRefusal(thrown)) await disown(ref, expected, puller, thrown);
          throw thrown;
        }
        if (options.usesEarlier === false) throw thrown;
        // What the registry refused before an outage, the cache does not give during it.
        if (await proofs.wasRefused(tagOf(ref, puller)))
          throw withDetail(thrown, "when it last answered, it refused");
        return expected === null
          ? await fallBackToPointer(ref, thrown, puller, scope)
          : await fallBackToExpected(ref, expected, thrown, puller, scope);
      }
    },
  };
}

function misnaming({ name, whole }: NamedPart): string {
  return `that is the digest of ${name} in that ${whole}: expected the ${whole}'s own`;
}

function tagOf(ref: TagReference, { identity }: Puller): Refusable {
  return { place: pointerKey(ref), identity };
}
