import { LRUCache } from "lru-cache";
import type { Clock, Digest } from "../../common/ports.js";
import type { AccessStore } from "../store/access-store.js";
import { createKeyedQueue } from "../store/keyed-queue.js";
import { entryLimit } from "../../util/lru.js";

/** A request by one identity to pull a digest from a location. */
export interface AccessRequest {
  /** A canonical repository location or a URL. The same digest may exist at several locations. */
  readonly location: string;
  readonly digest: Digest;
  /** See `accessIdentityOf`. */
  readonly identity: string;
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
   */
  wasRefused(request: TagAccessRequest): Promise<boolean>;
  /** Returns false, and changes nothing, if a later request's response has been recorded. */
  setRefused(request: TagAccessRequest, isRefused: boolean): Promise<boolean>;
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
const DAY_MS = 86_400_000;

interface CachedProof {
  readonly provedAtMs: number;
  /**
   * When the store was last read or written for this record, on `Clock.monotonicMs`. The store
   * removes records that go unused.
   */
  readonly accessedAtMs: number;
}

/**
 * Anonymous access records never expire, because content that was public cannot become secret
 * again. A credential's access record is valid for `recheckIntervalMs`.
 */
export function createAccessProofs(
  store: AccessStore,
  recheckIntervalMs: number,
  clock: Clock,
): AccessProofs {
  /** In-memory cache, so that most requests do not access the store. */
  const known = new LRUCache<string, CachedProof>(entryLimit(MAX_CACHED));
  const sequences = new LRUCache<string, number>(entryLimit(MAX_CACHED));
  const serialize = createKeyedQueue();
  let lastSequence = 0;
  let changes = 0;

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

  async function provedAt(access: AccessRequest): Promise<number | null> {
    const key = accessKey(access);
    const cached = known.get(key);
    const accessedAtMs = clock.monotonicMs();
    if (cached !== undefined && accessedAtMs - cached.accessedAtMs < DAY_MS)
      return cached.provedAtMs;
    const before = changes;
    const stored = await store.provedAt(access);
    // Do not cache a record that was deleted during the read.
    if (stored !== null && before === changes)
      known.set(key, { provedAtMs: stored, accessedAtMs });
    return stored;
  }

  async function record(access: AccessRequest): Promise<void> {
    const nowMs = clock.nowMs();
    const accessedAtMs = clock.monotonicMs();
    known.set(accessKey(access), { provedAtMs: nowMs, accessedAtMs });
    await store.record(access, nowMs);
  }

  async function forget(access: AccessRequest): Promise<void> {
    known.delete(accessKey(access));
    await store.forget(access);
    // A concurrent read may still have found the record.
    changes += 1;
    known.delete(accessKey(access));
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

    async wasRefused(request) {
      return (await provedAt(refusalOf(request))) !== null;
    },

    setRefused: (request, isRefused) =>
      inOrder(refusalOf(request), async (refusal) => {
        const isSet = (await provedAt(refusal)) !== null;
        if (isSet === isRefused) return;
        await (isRefused ? record(refusal) : forget(refusal));
      }),
  };
}

/** A string key for in-memory maps. */
export function accessKey({
  location,
  digest,
  identity,
}: AccessRequest): string {
  return `${identity} ${digest} ${location}`;
}

const NO_DIGEST: Digest = `sha256:${"0".repeat(64)}`;

/**
 * Returns the key under which a refusal is stored as an ordinary access record. No real location
 * can have its prefix.
 */
function refusalOf({ location, ...request }: TagAccessRequest): AccessRequest {
  return { ...request, location: `refused ${location}`, digest: NO_DIGEST };
}
