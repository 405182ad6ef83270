import type { LookupAddress, LookupOptions } from "node:dns";
import { stat } from "node:fs";
import type { LookupFunction } from "node:net";
import { LRUCache } from "lru-cache";
import type { Clock } from "../../common/ports.js";
import { startTimer } from "../../common/request-scope.js";
import { errnoOf } from "../../common/errors.js";
import {
  createDnsResolver,
  dnsQueues,
  systemLookup,
  type DnsQueue,
  type Lookup,
} from "../../util/dns.js";

/** Resolves hostnames, and reports what a pending lookup is waiting for. */
export interface CachingResolver {
  readonly lookup: LookupFunction;
  /** Returns null if no lookup of `host` is pending. */
  waitingFor(host: string): "thread" | "dns" | null;
}

interface CacheEntry {
  readonly addresses: readonly LookupAddress[];
  readonly atMs: number;
}

const MAX_HOSTS = 1_000;
/** Cached addresses are used when DNS has not responded after this long. */
const FALLBACK_DELAY_MS = 500;
/** Maximum age of cached addresses that may replace a DNS response. */
const MAX_STALE_MS = 10 * 60_000;
/** A lookup that was queued for longer is dropped, because its connection has already timed out. */
const MAX_QUEUE_WAIT_MS = 4_000;

/**
 * Resolves hostnames for registries and module servers. If DNS fails temporarily or takes more than half
 * a second, addresses from the last ten minutes are used. `find` and `queue` are for tests.
 */
export function createCachingResolver(
  clock: Clock,
  find: Lookup = systemLookup,
  queue: DnsQueue = dnsQueues.registry,
): CachingResolver {
  const cache = new LRUCache<string, CacheEntry>({ max: MAX_HOSTS });
  const resolver = createDnsResolver(clock, queue, MAX_QUEUE_WAIT_MS, query);
  /** Hosts whose lookup is waiting for a libuv thread because file I/O blocks the pool. */
  const waitingForThread = new Set<string>();

  async function query(
    host: string,
    options: LookupOptions,
  ): Promise<readonly LookupAddress[]> {
    waitingForThread.add(host);
    // Probe the thread pool. DNS lookups use at most half of it, so only file I/O can delay this
    // call.
    stat("/", () => waitingForThread.delete(host));
    try {
      const addresses = await find(host, options);
      cache.set(host, { addresses, atMs: clock.monotonicMs() });
      return addresses;
    } catch (thrown) {
      if (errnoOf(thrown) === "ENOTFOUND") cache.delete(host);
      throw thrown;
    }
  }

  async function addressesOf(
    host: string,
    options: LookupOptions,
  ): Promise<readonly LookupAddress[]> {
    const cached = cache.get(host);
    const fresh = resolver.resolve(host, options);
    if (
      cached === undefined ||
      clock.monotonicMs() - cached.atMs >= MAX_STALE_MS
    )
      return await fresh;
    let stopTimer = (): void => undefined;
    const fallback = new Promise<readonly LookupAddress[]>((resolve) => {
      stopTimer = startTimer(FALLBACK_DELAY_MS, () =>
        resolve(cached.addresses),
      );
    });
    try {
      return await Promise.race([fresh, fallback]);
    } catch (thrown) {
      // Fall back only on a temporary failure. ENOTFOUND is authoritative.
      if (errnoOf(thrown) === "EAI_AGAIN") return cached.addresses;
      throw thrown;
    } finally {
      stopTimer();
    }
  }

  return {
    lookup(host, options, callback) {
      addressesOf(host, options).then(
        (addresses) => {
          const [first] = addresses;
          if (options.all === true) callback(null, [...addresses]);
          else callback(null, first?.address ?? "", first?.family);
        },
        (thrown: unknown) => callback(thrown as NodeJS.ErrnoException, []),
      );
    },
    waitingFor(host) {
      if (!resolver.isPending(host)) return null;
      return waitingForThread.has(host) ? "thread" : "dns";
    },
  };
}
