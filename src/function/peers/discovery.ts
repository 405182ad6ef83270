import { isIPv6 } from "node:net";
import { setTimeout as delay } from "node:timers/promises";

import { errnoOf, errorText } from "../../common/errors.js";
import type { Clock, Logger, Metrics } from "../../common/ports.js";
import type { Lookup } from "../../util/dns.js";
import { downloadText, PeerTimeout } from "./client.js";
import {
  CODE_PATH,
  MAX_INDEX_BYTES,
  type OfferedFile,
  parseIndex,
  type PeerAddress,
  type PeerIndex,
  type Selection,
} from "./protocol.js";

/**
 * Failures after which a peer is skipped. A few are tolerated, because a healthy peer may have
 * evicted or replaced a file after listing it.
 */
export const MAX_FAILURES = 3;
const DNS_TIMEOUT_MS = 2_000;
const MAX_PEERS = 8;
/** A new pod may have no connectivity until its NetworkPolicy is applied or its sidecar starts. */
const RETRY_WINDOW_MS = 10_000;
const RETRY_DELAY_MS = 500;
/** Covers a readiness probe, and the 30 s for which CoreDNS caches a missing name. */
const DNS_PROPAGATION_MS = 45_000;
const RETRYABLE_ERRNOS = new Set([
  "EAI_AGAIN",
  "ECONNREFUSED",
  "ECONNRESET",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "EPERM",
  "EPIPE",
  "ETIMEDOUT",
]);

export interface DiscoveryOptions {
  /** Each hostname may resolve to several replicas. */
  readonly peers: readonly PeerAddress[];
  /** The TLS pre-shared key, derived by `peerKey`. */
  readonly key: Buffer;
  /** Aborts the cache transfer from peers at shutdown. */
  readonly signal: AbortSignal;
  /** The peers whose exit is no failure, because only unused modules were left to copy. */
  readonly exited?: ReadonlySet<PeerAddress>;
  readonly lookup: Lookup;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, "peerCopyEnded" | "peerUnreachable">;
}

export interface Peer extends PeerIndex<OfferedFile> {
  readonly address: PeerAddress;
  failures: number;
}

/** A failed DNS lookup or index request. */
interface Unreachable {
  readonly address: PeerAddress;
  readonly thrown: unknown;
}

/**
 * Resolves the peers and reads their indexes. Retries network errors until one peer responds, which
 * shows that the pod's network is up.
 */
export async function findPeers(options: DiscoveryOptions): Promise<Peer[]> {
  const { clock, metrics, signal } = options;
  const retryUntilMs = clock.monotonicMs() + RETRY_WINDOW_MS;
  for (;;) {
    const results = await contactPeers(options);
    const peers = results.filter((result) => "files" in result);
    const failures = results.filter((result) => "thrown" in result);
    if (peers.length === 0 && failures.some(isRetryable)) {
      await delay(RETRY_DELAY_MS);
      if (!signal.aborted && clock.monotonicMs() < retryUntilMs) continue;
    }
    for (const { address, thrown } of failures) {
      logFailure(address, thrown, options);
      metrics.peerUnreachable();
    }
    return peers;
  }
}

/**
 * Reports the names that have no address although this replica is ready. At startup, a wrong name
 * looks like a first installation. Later, a Service must resolve at least to this pod.
 */
export function reportUnresolvedPeers(options: DiscoveryOptions): void {
  const { logger, metrics, peers, signal } = options;
  async function check(name: PeerAddress): Promise<void> {
    const found = await resolve(name, options);
    if (found.length > 0 || signal.aborted) return;
    logger.warn(
      { peer: name.host, expected: "a headless Service that selects this pod" },
      "a name in --peers does not resolve",
    );
    metrics.peerUnreachable();
  }
  for (const name of peers)
    setTimeout(() => void check(name), DNS_PROPAGATION_MS).unref();
}

function isRetryable({ thrown }: Unreachable): boolean {
  return thrown instanceof PeerTimeout || RETRYABLE_ERRNOS.has(errnoOf(thrown));
}

async function contactPeers(
  options: DiscoveryOptions,
): Promise<(Peer | Unreachable)[]> {
  const resolved = await Promise.all(
    options.peers.map((name) => resolve(name, options)),
  );
  const failures = resolved.flat().filter((one) => "thrown" in one);
  const addresses = resolved.flat().filter((one) => "host" in one);
  const indexes = await Promise.all(
    addresses
      .slice(0, MAX_PEERS)
      .map((address) => readIndex(address, "in-use", options)),
  );
  return [...failures, ...indexes];
}

async function resolve(
  name: PeerAddress,
  options: DiscoveryOptions,
): Promise<(PeerAddress | Unreachable)[]> {
  const { lookup, signal } = options;
  const timeout = delay(DNS_TIMEOUT_MS, null, { signal, ref: false });
  try {
    const found = await Promise.race([lookup(name.host, {}), timeout]);
    if (found === null)
      throw new PeerTimeout(
        `its DNS lookup timed out after ${DNS_TIMEOUT_MS} ms`,
      );
    return found.map(({ address }) => ({ host: address, port: name.port }));
  } catch (thrown) {
    // A headless Service without ready pods has no records, as on the first installation.
    return errnoOf(thrown) === "ENOTFOUND" ? [] : [{ address: name, thrown }];
  }
}

export async function readIndex(
  address: PeerAddress,
  selection: Selection,
  { key, signal }: DiscoveryOptions,
): Promise<Peer | Unreachable> {
  try {
    const request = { key, signal, path: CODE_PATH, maxBytes: MAX_INDEX_BYTES };
    const index = await downloadText({ ...request, peer: address, selection });
    return { ...parseIndex(index), address, failures: 0 };
  } catch (thrown) {
    return { address, thrown };
  }
}

/** Whether the copy from a peer has ended normally, so that its remaining requests fail. */
export function hasEnded(
  address: PeerAddress,
  { exited, signal }: DiscoveryOptions,
): boolean {
  return signal.aborted || exited?.has(address) === true;
}

export function logFailure(
  address: PeerAddress,
  thrown: unknown,
  options: DiscoveryOptions,
  file?: string,
): void {
  if (hasEnded(address, options)) return;
  const { host, port } = address;
  const peer = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
  options.logger.warn(
    { peer, file, reason: errorText(thrown) },
    "cannot copy compiled code from a peer",
  );
}
