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

/** Finds addresses, and says what those that were not found in time wait for. */
export interface Names {
  readonly lookup: LookupFunction;
  /** `null` = the name was found, or nobody asked for it. */
  waitingFor(host: string): "thread" | "answer" | null;
}

interface Known {
  readonly addresses: readonly LookupAddress[];
  readonly atMs: number;
}

const MAX_HOSTS = 1_000;
/** When what is known of a host is used, since its name's server has not answered. */
const LATE_MS = 500;
/** How long addresses may be used in the stead of an answer. */
const USABLE_MS = 10 * 60_000;
/** Whoever waited longer to begin has gone: that is how long a connection may take. */
const WAIT_MS = 4_000;

/**
 * Resolves hostnames for registries and module servers. If DNS fails temporarily or takes more than half
 * a second, addresses from the last ten minutes are used. `find` and `queue` are for tests.
 */
export function createNames(
  clock: Clock,
  find: Lookup = systemLookup,
  queue: DnsQueue = dnsQueues.registry,
): Names {
  const known = new LRUCache<string, Known>({ max: MAX_HOSTS });
  const resolver = createDnsResolver(clock, queue, WAIT_MS, ask);
  /** Asked for while all threads that could do it hang in a file system. */
  const threadless = new Set<string>();

  async function ask(
    host: string,
    options: LookupOptions,
  ): Promise<readonly LookupAddress[]> {
    threadless.add(host);
    // Any work for these threads: names have half of them at most, so it waits for files alone.
    stat("/", () => threadless.delete(host));
    try {
      const addresses = await find(host, options);
      known.set(host, { addresses, atMs: clock.monotonicMs() });
      return addresses;
    } catch (thrown) {
      if (errnoOf(thrown) === "ENOTFOUND") known.delete(host);
      throw thrown;
    }
  }

  async function addressesOf(
    host: string,
    options: LookupOptions,
  ): Promise<readonly LookupAddress[]> {
    const before = known.get(host);
    const answer = resolver.resolve(host, options);
    if (before === undefined || clock.monotonicMs() - before.atMs >= USABLE_MS)
      return await answer;
    let stopTimer = (): void => undefined;
    const late = new Promise<readonly LookupAddress[]>((resolve) => {
      stopTimer = startTimer(LATE_MS, () => resolve(before.addresses));
    });
    try {
      return await Promise.race([answer, late]);
    } catch (thrown) {
      // That there is no such host is an answer.
      if (errnoOf(thrown) === "EAI_AGAIN") return before.addresses;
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
      return threadless.has(host) ? "thread" : "answer";
    },
  };
}
