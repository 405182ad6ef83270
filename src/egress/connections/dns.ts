import type { Clock } from "../../common/ports.js";
import {
  createDnsResolver,
  DnsQueueTimeout,
  dnsQueues,
  systemLookup,
  type DnsQueue,
  type Lookup,
} from "../../util/dns.js";
import { asDenial, EgressFailure } from "../failure.js";

/**
 * Resolves a hostname to all its addresses. Rejects with an error code such as ENOTFOUND.
 * @param dnsKey whose share of the lookups it takes
 */
export type FindAddresses = (
  host: string,
  dnsKey?: string,
) => Promise<readonly string[]>;

/** The maximum wait for a lookup, equal to the timeout of a module's HTTP request. */
const MAX_WAIT_MS = 10_000;

/**
 * Resolves hostnames for modules, with no fallback to stale addresses. `find` and `queue` are for
 * tests.
 */
export function createEgressResolver(
  clock: Clock,
  find: Lookup = systemLookup,
  queue: DnsQueue = dnsQueues.module,
): FindAddresses {
  const { resolve } = createDnsResolver(clock, queue, MAX_WAIT_MS, find);
  return async (host, dnsKey) => {
    try {
      const found = await resolve(host, { order: "verbatim" }, dnsKey);
      return found.map(({ address }) => address);
    } catch (thrown) {
      if (!(thrown instanceof DnsQueueTimeout)) throw thrown;
      throw asDenial(new EgressFailure("error", thrown.message));
    }
  };
}
