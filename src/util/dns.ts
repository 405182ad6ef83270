/** Limits concurrent `getaddrinfo` calls (decision 0012). */
import dns, { type LookupAddress, type LookupOptions } from "node:dns";

import { LRUCache } from "lru-cache";
import pLimit, { type LimitFunction } from "p-limit";

import type { Clock } from "../common/ports.js";

/**
 * Resolves to all addresses of a host; rejects with a code, such as ENOTFOUND.
 * @param owner whose share the lookup takes
 */
export type Lookup = (
  host: string,
  options: LookupOptions,
  owner?: string,
) => Promise<readonly LookupAddress[]>;

/**
 * Runs a DNS lookup when a concurrency slot is free. An owner's hostnames that are not known to
 * resolve quickly are looked up one at a time.
 */
export type DnsQueue = <T>(
  isFast: boolean,
  run: () => Promise<T>,
  owner?: string,
) => Promise<T>;

export interface DnsResolver {
  /** Concurrent calls for one host share a lookup. */
  readonly resolve: Lookup;
  /** Whether a lookup of the host is queued or running. */
  isPending(host: string): boolean;
}

/** The lookup was dropped because it was queued for longer than its caller's timeout. */
export class DnsQueueTimeout extends Error {
  readonly code = "EAI_AGAIN";
}

const MAX_HOSTS = 1_000;
const FAST_MS = 1_000;

/**
 * Creates the DNS queues for modules and registries. libuv runs lookups on half of its threads,
 * rounded up, and keeps the rest for file I/O. Modules get half of the lookup threads, even for
 * hostnames that resolved quickly before, so the others are always available for registries.
 * @param threadPoolSize the value of UV_THREADPOOL_SIZE
 */
export function createDnsQueues(
  threadPoolSize = "4",
): Readonly<Record<"module" | "registry", DnsQueue>> {
  const slots = Math.ceil((Number.parseInt(threadPoolSize, 10) || 1) / 2);
  return {
    module: createQueue(Math.max(1, Math.floor(slots / 2))),
    registry: createQueue(Infinity),
  };
}

/** The queues of this process: all resolvers share one thread pool. */
// eslint-disable-next-line no-restricted-properties -- libuv reads the real environment, not a Config
export const dnsQueues = createDnsQueues(process.env["UV_THREADPOOL_SIZE"]);

function createQueue(slots: number): DnsQueue {
  const all = pLimit(slots);
  const slow = pLimit(Math.max(1, slots - 1));
  const byOwner = new LRUCache<string, LimitFunction>({
    max: MAX_HOSTS,
    memoMethod: () => pLimit(1),
  });
  return (isFast, run, owner = "") =>
    isFast ? all(run) : byOwner.memo(owner)(() => slow(() => all(run)));
}

/** @param maxWaitMs lookups that were queued for longer reject with {@link DnsQueueTimeout} */
export function createDnsResolver(
  clock: Clock,
  queue: DnsQueue,
  maxWaitMs: number,
  lookup: Lookup,
): DnsResolver {
  const fast = new LRUCache<string, true>({ max: MAX_HOSTS });
  const pending = new Map<string, ReturnType<Lookup>>();

  const enqueue: Lookup = (host, options, owner) => {
    const queuedAtMs = clock.monotonicMs();
    const run = async () => {
      const startedAtMs = clock.monotonicMs();
      if (startedAtMs - queuedAtMs > maxWaitMs)
        throw new DnsQueueTimeout("other DNS lookups are slow");
      fast.delete(host);
      const addresses = await lookup(host, options);
      if (clock.monotonicMs() - startedAtMs < FAST_MS) fast.set(host, true);
      return addresses;
    };
    return queue(fast.has(host), run, owner);
  };

  return {
    resolve(host, options, owner) {
      const result =
        pending.get(host) ??
        enqueue(host, options, owner).finally(() => pending.delete(host));
      pending.set(host, result);
      return result;
    },
    isPending: (host) => pending.has(host),
  };
}

/** Calls `getaddrinfo`. Pass it to {@link createDnsResolver}; a direct call bypasses the limits. */
export const systemLookup: Lookup = (host, options) =>
  new Promise((resolve, reject) => {
    dns.lookup(host, { ...options, all: true }, (error, addresses) => {
      if (error === null) resolve(addresses);
      else reject(error);
    });
  });
