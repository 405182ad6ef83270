import { isIPv6 } from "node:net";
import { Writable } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";

import { errnoOf, errorText } from "../../common/errors.js";
import type {
  CacheQuota,
  Clock,
  Digest,
  Logger,
  Metrics,
} from "../../common/ports.js";
import type { ArtifactFiles } from "../../engine/index.js";
import type { Lookup } from "../../util/dns.js";
import { download, PeerTimeout } from "./client.js";
import {
  MAX_INDEX_BYTES,
  type OfferedFile,
  parseIndex,
  type PeerAddress,
} from "./protocol.js";

const DNS_TIMEOUT_MS = 2_000;
const MAX_PEERS = 8;
/** A new pod may have no connectivity until its NetworkPolicy is applied or its sidecar starts. */
const RETRY_WINDOW_MS = 10_000;
const RETRY_DELAY_MS = 500;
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
/**
 * Failures after which a peer is skipped. A few are tolerated, because a healthy peer may have
 * evicted or replaced a file after listing it.
 */
const MAX_FAILURES = 3;

export interface CopyOptions {
  /** Each hostname may resolve to several replicas. */
  readonly peers: readonly PeerAddress[];
  /** The TLS pre-shared key, derived by `peerKey`. */
  readonly key: Buffer;
  readonly timeoutMs: number;
  /** Aborts the cache transfer from peers at shutdown. */
  readonly signal: AbortSignal;
  readonly files: ArtifactFiles;
  /** Null = the cache has no size limit. */
  readonly quota: Pick<CacheQuota, "freeBytes" | "wrote"> | null;
  readonly lookup: Lookup;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, "peerCopyEnded" | "peerUnreachable">;
}

interface Peer {
  readonly address: PeerAddress;
  readonly files: readonly OfferedFile[];
  failures: number;
}

/** A failed DNS lookup or index request. */
interface Unreachable {
  readonly address: PeerAddress;
  readonly thrown: unknown;
}

/** The peers that offer one file, best first. */
type Offers = { readonly peer: Peer; readonly file: OfferedFile }[];

/**
 * Copies missing compiled code from peers into the local cache, until `timeoutMs` elapses. Never
 * evicts cached files, and never rejects. A module that is not copied is compiled on first use.
 */
export async function copyFromPeers(given: CopyOptions): Promise<void> {
  const { clock, logger, metrics } = given;
  const startedAtMs = clock.monotonicMs();
  const stop = new AbortController();
  const abort = () => stop.abort();
  const timer = setTimeout(abort, given.timeoutMs);
  given.signal.addEventListener("abort", abort);
  const options = { ...given, signal: stop.signal };

  const peers = await findPeers(options);
  const present = new Set((await given.files.list()).map(({ name }) => name));
  const counts = { copied: 0, skipped: 0, failed: 0 };
  for (const files of missingModules(peers, present)) {
    const outcome = await copyModule(files, options);
    counts[outcome] += 1;
    metrics.peerCopyEnded(outcome);
  }
  clearTimeout(timer);
  const elapsedMs = Math.round(clock.monotonicMs() - startedAtMs);
  logger.info(
    {
      peers: peers.length,
      ...counts,
      timedOut: stop.signal.aborted,
      elapsedMs,
    },
    "finished copying compiled code from peers",
  );
}

/** Retries network errors until one peer responds, which shows that the pod's network is up. */
async function findPeers(options: CopyOptions): Promise<Peer[]> {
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
      warn(address, thrown, options);
      metrics.peerUnreachable();
    }
    return peers;
  }
}

function isRetryable({ thrown }: Unreachable): boolean {
  return thrown instanceof PeerTimeout || RETRYABLE_ERRNOS.has(errnoOf(thrown));
}

async function contactPeers(
  options: CopyOptions,
): Promise<(Peer | Unreachable)[]> {
  const resolved = await Promise.all(
    options.peers.map((name) => resolve(name, options)),
  );
  const failures = resolved.flat().filter((one) => "thrown" in one);
  const addresses = resolved.flat().filter((one) => "host" in one);
  const indexes = await Promise.all(
    addresses.slice(0, MAX_PEERS).map((address) => readIndex(address, options)),
  );
  return [...failures, ...indexes];
}

async function resolve(
  name: PeerAddress,
  options: CopyOptions,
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

async function readIndex(
  address: PeerAddress,
  options: CopyOptions,
): Promise<Peer | Unreachable> {
  const { files, key, signal } = options;
  const chunks: Buffer[] = [];
  const body = new Writable({
    write(chunk: Buffer, _encoding, done) {
      chunks.push(chunk);
      done();
    },
  });
  try {
    const request = { key, signal, name: "", maxBytes: MAX_INDEX_BYTES };
    await download({ ...request, peer: address }, body);
    const index = Buffer.concat(chunks).toString();
    const offered = parseIndex(index, files.compatibilityHash);
    return { address, files: offered, failures: 0 };
  } catch (thrown) {
    return { address, thrown };
  }
}

/**
 * Lists the files to copy, grouped by module. The peers' indexes are interleaved by rank, because
 * each peer has served different calls.
 */
function missingModules(
  peers: readonly Peer[],
  present: ReadonlySet<string>,
): Offers[][] {
  const offers = peers
    .flatMap((peer) => peer.files.map((file, rank) => ({ peer, file, rank })))
    .filter(({ file }) => !present.has(file.name))
    .sort((a, b) => a.rank - b.rank);
  const modules = new Map<Digest, Map<string, Offers>>();
  for (const offer of offers) {
    const { digest, name, sizeBytes } = offer.file;
    const files = modules.get(digest) ?? new Map<string, Offers>();
    const sources = files.get(name) ?? [];
    // Prefer a real snapshot to an empty file, which means that its replica could not take a
    // snapshot.
    if (sources[0]?.file.sizeBytes === 0 && sizeBytes > 0)
      sources.unshift(offer);
    else sources.push(offer);
    modules.set(digest, files.set(name, sources));
  }
  return Array.from(modules.values(), (files) => [...files.values()]);
}

/** Copies one module's files. Returns `skipped` if time or cache space ran out. */
async function copyModule(
  files: readonly Offers[],
  options: CopyOptions,
): Promise<"copied" | "failed" | "skipped"> {
  const { quota, signal } = options;
  const sizeBytes = files
    .map((offers) => Math.max(...offers.map(({ file }) => file.sizeBytes)))
    .reduce((sum, bytes) => sum + bytes, 0);
  if (quota !== null && sizeBytes > (await quota.freeBytes())) return "skipped";
  for (const offers of files)
    if (!(await copyFile(offers, options)))
      return signal.aborted ? "skipped" : "failed";
  return "copied";
}

/** Tries each peer in turn until one delivers the file. */
async function copyFile(
  offers: Offers,
  options: CopyOptions,
): Promise<boolean> {
  const { clock, files, key, quota, signal } = options;
  for (const { file, peer } of offers) {
    if (peer.failures >= MAX_FAILURES || signal.aborted) continue;
    const { ageMs, name, sizeBytes: maxBytes } = file;
    // Preserve the last-use time as the modification time, which the cache sweeper and later
    // replicas use to order files.
    const modifiedAtMs = Math.max(0, clock.nowMs() - ageMs);
    try {
      await files.add({ name, modifiedAtMs }, async (destination) => {
        const request = { peer: peer.address, key, name, maxBytes, signal };
        const bytes = await download(request, destination);
        if (bytes < maxBytes)
          throw new Error(`it sent ${bytes} bytes, expected ${maxBytes}`);
      });
      quota?.wrote(maxBytes);
      return true;
    } catch (thrown) {
      peer.failures += thrown instanceof PeerTimeout ? MAX_FAILURES : 1;
      warn(peer.address, thrown, options, name);
    }
  }
  return false;
}

function warn(
  { host, port }: PeerAddress,
  thrown: unknown,
  { logger, signal }: CopyOptions,
  file?: string,
): void {
  if (signal.aborted) return;
  const peer = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
  logger.warn(
    { peer, file, reason: errorText(thrown) },
    "cannot copy compiled code from a peer",
  );
}
