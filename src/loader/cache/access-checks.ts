import { LRUCache } from "lru-cache";
import type { Clock, Digest } from "../../common/ports.js";
import { type AccessKey, accessKey } from "../store/access-name.js";
import type { AccessStore } from "../store/access-store.js";
import { createKeyedQueue } from "../store/keyed-queue.js";
import { entryLimit } from "../../util/lru.js";

/** A request by one identity to pull a digest from a location. */
export interface AccessRequest extends AccessKey {
  /**
   * From `nextSequence`, taken before the request was sent. Responses can arrive out of order, and
   * one to an earlier request never replaces the record of a later one. Default: the latest.
   */
  readonly sequence?: number | undefined;
}

/** The result of looking up the cached access check for a request. */
export type ProofStatus =
  /** Cached content may be served without contacting the server. */
  | "proved"
  /**
   * The cached access check has expired. Check again, and serve cached content only if the server
   * is unreachable.
   */
  | "stale"
  | "unproved";

/**
 * Caches successful access checks. Each access record ("proof") shows that an identity was able to
 * pull a digest, so that a step cannot use a module only because another step cached it. Records
 * are per location, because policies allow locations, and per identity, because private
 * repositories serve only some clients.
 */
export interface AccessProofs {
  nextSequence(): number;
  statusOf(access: AccessRequest): Promise<ProofStatus>;
  /** Whether an access record exists, regardless of its age. */
  wasProved(access: AccessRequest): Promise<boolean>;
  /**
   * Records a successful pull.
   * @param isPublic whether the location served the content without a credential
   */
  prove(access: AccessRequest, isPublic: boolean): Promise<void>;
  /** Deletes the access record after the location denied access. */
  disprove(access: AccessRequest): Promise<void>;
  /**
   * Whether the location's last response to this identity was a refusal. Persists across restarts.
   * @param image the access that a fallback would use, after `statusOf` has found it
   */
  wasRefused(
    request: TagAccessRequest,
    image?: AccessRequest,
  ): Promise<boolean>;
  /**
   * Returns false, and changes nothing, if a later request's response has been recorded.
   * @param images the access that a fallback would use. Its records then list the tag.
   */
  setRefused(
    request: TagAccessRequest,
    isRefused: boolean,
    images?: readonly AccessRequest[],
  ): Promise<boolean>;
}

/** An access request without a digest, as used for tags. */
export type TagAccessRequest = Omit<AccessRequest, "digest">;

export const ANONYMOUS = "anonymous";
/**
 * The maximum age of a stale access record that is still accepted while its location is
 * unreachable.
 */
const MAX_STALE_MS = 7 * 24 * 3_600_000;
const MAX_CACHED = 10_000;

/**
 * Anonymous access records never expire, because content that was public cannot become secret
 * again. A credential's access record is valid for `recheckIntervalMs`.
 */
export function createAccessProofs(
  store: AccessStore,
  recheckIntervalMs: number,
  clock: Clock,
): AccessProofs {
  const sequences = new LRUCache<string, number>(entryLimit(MAX_CACHED));
  const serialize = createKeyedQueue();
  let lastSequence = 0;

  /** Applies a change to a record, unless the response to a later request has arrived first. */
  function inOrder(
    access: AccessRequest,
    change: (access: AccessRequest) => Promise<void>,
  ): Promise<boolean> {
    const key = accessKey(access);
    const { sequence = lastSequence } = access;
    if (sequence < (sequences.get(key) ?? 0)) return Promise.resolve(false);
    sequences.set(key, sequence);
    return serialize(key, () => change(access)).then(() => true);
  }

  const provedAt = (access: AccessRequest) => store.provedAt(access);
  const record = (access: AccessRequest) => store.record(access, clock.nowMs());
  const forget = (access: AccessRequest) => store.forget(access);

  /** Whether the tag's last recorded response was a refusal; null if it has no record. */
  async function isLastRefused(
    request: TagAccessRequest,
  ): Promise<boolean | null> {
    const refusedAtMs = await provedAt(tagRecord("refused", request));
    const servedAtMs = await provedAt(tagRecord("served", request));
    if (refusedAtMs === null) return servedAtMs === null ? null : false;
    // A cache can have both records, if it has copied from several peers.
    return refusedAtMs >= (servedAtMs ?? 0);
  }

  async function listsTag(
    image: AccessRequest,
    request: TagAccessRequest,
  ): Promise<boolean> {
    for (const grant of grantsOf(image))
      if (await store.hasTag(grant, tagRecord("served", request))) return true;
    return false;
  }

  return {
    nextSequence: () => ++lastSequence,

    async statusOf(access) {
      const anonymous = { ...access, identity: ANONYMOUS };
      if (access.identity === ANONYMOUS)
        return (await provedAt(anonymous)) === null ? "unproved" : "proved";
      // Check the identity's own record before the anonymous one, because it is in memory for
      // frequent requests.
      const atMs = await provedAt(access);
      const ageMs = atMs === null ? Infinity : clock.nowMs() - atMs;
      // A negative age means that the clock was set back, which must not make an old record valid
      // again.
      if (ageMs >= 0 && ageMs < recheckIntervalMs) return "proved";
      if ((await provedAt(anonymous)) !== null) return "proved";
      return ageMs < MAX_STALE_MS ? "stale" : "unproved";
    },

    async wasProved(access) {
      const anonymous = { ...access, identity: ANONYMOUS };
      return (
        (await provedAt(access)) !== null ||
        (await provedAt(anonymous)) !== null
      );
    },

    async prove(access, isPublic) {
      const identity = isPublic ? ANONYMOUS : access.identity;
      await inOrder({ ...access, identity }, record);
    },

    async disprove(access) {
      await inOrder(access, forget);
    },

    async wasRefused(request, image) {
      // An image that lists the tag shows that a record was lost, which may have been a refusal.
      return (
        (await isLastRefused(request)) ??
        (image !== undefined && (await listsTag(image, request)))
      );
    },

    setRefused: (request, isRefused, images = []) =>
      inOrder(tagRecord("refused", request), async (refused) => {
        const served = tagRecord("served", request);
        if ((await isLastRefused(request)) !== isRefused) {
          await record(isRefused ? refused : served);
          await forget(isRefused ? served : refused);
        }
        for (const image of images)
          if (!(await listsTag(image, request)))
            for (const grant of grantsOf(image))
              await store.addTag(grant, served);
      }),
  };
}

/** The records that each grant the access. */
function grantsOf(access: AccessRequest): AccessRequest[] {
  return access.identity === ANONYMOUS
    ? [access]
    : [access, { ...access, identity: ANONYMOUS }];
}

const NO_DIGEST: Digest = `sha256:${"0".repeat(64)}`;

/**
 * Returns the key under which a tag's last response is stored as an ordinary access record.
 * No real location can have its prefix.
 */
function tagRecord(
  state: "refused" | "served",
  { location, ...request }: TagAccessRequest,
): AccessRequest {
  return {
    ...request,
    location: `${state} ${location}`,
    digest: NO_DIGEST,
    isRefusal: state === "refused",
  };
}
