import pLimit from "p-limit";

import { quoted } from "../../common/errors.js";
import type { CacheQuota, Digest } from "../../common/ports.js";
import type { ArtifactFiles } from "../../engine/index.js";
import type { DownloadCache } from "../../loader/index.js";
import type { CacheFiles } from "../../util/cache-files.js";
import { download, downloadText, PeerTimeout } from "./client.js";
import {
  type DiscoveryOptions,
  findPeers,
  logFailure,
  type Peer,
} from "./discovery.js";
import {
  BLOB_PATH,
  CODE_PATH,
  MAX_RECORDS_RESPONSE_BYTES,
  type OfferedFile,
  type OfferedRecord,
  parseRecords,
  RECORDS_PATH,
} from "./protocol.js";

/**
 * Failures after which a peer is skipped. A few are tolerated, because a healthy peer may have
 * evicted or replaced a file after listing it.
 */
const MAX_FAILURES = 3;
const MAX_CONCURRENT_WRITES = 16;

export interface CopyOptions extends DiscoveryOptions {
  readonly timeoutMs: number;
  readonly files: ArtifactFiles;
  readonly downloads: DownloadCache;
  /** Null = the cache has no size limit. */
  readonly quota: Pick<CacheQuota, "freeBytes" | "wrote"> | null;
}

/** A cache that receives files, and the URL path under which peers serve them. */
interface Destination {
  readonly cache: CacheFiles;
  readonly path: string;
}

/** `skipped` = time or cache space ran out. */
type Outcome = "copied" | "failed" | "skipped";

/** The peers that offer one file, best first. */
type Offers = { readonly peer: Peer; readonly file: OfferedFile }[];

/**
 * Copies what the local cache lacks from peers, until `timeoutMs` elapses. Never evicts cached files,
 * and never rejects. A module that is not copied is downloaded and compiled on first use.
 */
export async function copyFromPeers(given: CopyOptions): Promise<void> {
  const { clock, logger } = given;
  const startedAtMs = clock.monotonicMs();
  const stop = new AbortController();
  const abort = () => stop.abort();
  const timer = setTimeout(abort, given.timeoutMs);
  given.signal.addEventListener("abort", abort);
  const options = { ...given, signal: stop.signal };

  const peers = await findPeers(options);
  // Blobs come last, because most modules run with only their records and their code.
  const records = await copyRecords(peers, options);
  const counts = await copyCode(peers, options);
  const blobs = await copyBlobs(peers, options);
  clearTimeout(timer);
  const elapsedMs = Math.round(clock.monotonicMs() - startedAtMs);
  logger.info(
    {
      peers: peers.length,
      ...counts,
      records,
      blobs,
      timedOut: stop.signal.aborted,
      elapsedMs,
    },
    "finished copying compiled code from peers",
  );
}

/** Copies the newest version of each record, and returns the number of new records. */
async function copyRecords(
  peers: readonly Peer[],
  options: CopyOptions,
): Promise<number> {
  const { clock, downloads, signal } = options;
  const newest = new Map<string, { peer: Peer; record: OfferedRecord }>();
  for (const peer of peers)
    for (const record of await recordsOf(peer, options)) {
      const otherAgeMs = newest.get(record.name)?.record.ageMs ?? Infinity;
      if (record.ageMs < otherAgeMs) newest.set(record.name, { peer, record });
    }
  let count = 0;
  const limit = pLimit(MAX_CONCURRENT_WRITES);
  await limit.map(newest.values(), async ({ peer, record }) => {
    if (peer.failures >= MAX_FAILURES || signal.aborted) return;
    try {
      const isNew = await downloads.addRecord({
        name: record.name,
        modifiedAtMs: Math.max(0, clock.nowMs() - record.ageMs),
        content: Buffer.from(record.content, "base64"),
      });
      if (isNew) count += 1;
    } catch (thrown) {
      peer.failures += 1;
      logFailure(peer.address, thrown, options, quoted(record.name));
    }
  });
  return count;
}

async function recordsOf(
  { address, blobs }: Peer,
  options: CopyOptions,
): Promise<OfferedRecord[]> {
  if (blobs === null) return [];
  try {
    const text = await downloadText({
      peer: address,
      key: options.key,
      path: RECORDS_PATH,
      maxBytes: MAX_RECORDS_RESPONSE_BYTES,
      signal: options.signal,
    });
    return parseRecords(text);
  } catch (thrown) {
    logFailure(address, thrown, options);
    return [];
  }
}

/** Returns the number of modules with each outcome. */
async function copyCode(
  peers: readonly Peer[],
  options: CopyOptions,
): Promise<Record<Outcome, number>> {
  const { files: cache, metrics } = options;
  const missing = await missingModules(cache, peers, (peer) => {
    if (peer.compatibilityHash === cache.compatibilityHash) return peer.files;
    const reason = `its code is for other CPU features or engine settings: expected ${cache.compatibilityHash}, got ${quoted(peer.compatibilityHash)}`;
    logFailure(peer.address, new Error(reason), options);
    return [];
  });
  const destination = { cache, path: CODE_PATH };
  const counts = { copied: 0, skipped: 0, failed: 0 };
  for (const files of missing.values()) {
    const outcome = await copyModule(files, destination, options);
    counts[outcome] += 1;
    metrics.peerCopyEnded(outcome);
  }
  return counts;
}

/**
 * Returns the number of copied blobs. Tar layers and modules without compiled code come first. The
 * others are needed only for another compile, as on a later replica with other CPU features.
 */
async function copyBlobs(
  peers: readonly Peer[],
  options: CopyOptions,
): Promise<number> {
  const cache = options.downloads.blobs;
  const missing = await missingModules(
    cache,
    peers,
    (peer) => peer.blobs ?? [],
  );
  const compiled = new Set(
    (await options.files.list()).map(({ digest }) => digest),
  );
  const ordered = [...missing].sort(
    ([a], [b]) => Number(compiled.has(a)) - Number(compiled.has(b)),
  );
  const destination = { cache, path: BLOB_PATH };
  let count = 0;
  for (const [, files] of ordered)
    if ((await copyModule(files, destination, options)) === "copied")
      count += 1;
  return count;
}

/**
 * Lists the files to copy, grouped by module. The peers' indexes are interleaved by rank, because
 * each peer has served different calls.
 */
async function missingModules(
  cache: CacheFiles,
  peers: readonly Peer[],
  filesOf: (peer: Peer) => readonly OfferedFile[],
): Promise<Map<Digest, Map<string, Offers>>> {
  const present = new Set((await cache.list()).map(({ name }) => name));
  const offers = peers
    .flatMap((peer) =>
      filesOf(peer).map((file, rank) => ({ peer, file, rank })),
    )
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
  return modules;
}

/** Copies one module's files. */
async function copyModule(
  byName: ReadonlyMap<string, Offers>,
  destination: Destination,
  options: CopyOptions,
): Promise<Outcome> {
  const { quota, signal } = options;
  const files = [...byName.values()];
  const sizeBytes = files
    .map((offers) => Math.max(...offers.map(({ file }) => file.sizeBytes)))
    .reduce((sum, bytes) => sum + bytes, 0);
  if (quota !== null && sizeBytes > (await quota.freeBytes())) return "skipped";
  for (const offers of files)
    if (!(await copyFile(offers, destination, options)))
      return signal.aborted ? "skipped" : "failed";
  return "copied";
}

/** Tries each peer in turn until one delivers the file. */
async function copyFile(
  offers: Offers,
  { cache, path }: Destination,
  options: CopyOptions,
): Promise<boolean> {
  const { clock, key, quota, signal } = options;
  for (const { file, peer } of offers) {
    if (peer.failures >= MAX_FAILURES || signal.aborted) continue;
    const { ageMs, name, sizeBytes: maxBytes } = file;
    // Preserve the last-use time as the modification time, which the cache sweeper and later
    // replicas use to order files.
    const modifiedAtMs = Math.max(0, clock.nowMs() - ageMs);
    try {
      await cache.add({ name, modifiedAtMs }, async (stream) => {
        const request = { peer: peer.address, key, maxBytes, signal };
        const bytes = await download({ ...request, path: path + name }, stream);
        if (bytes < maxBytes)
          throw new Error(`it sent ${bytes} bytes, expected ${maxBytes}`);
      });
      quota?.wrote(maxBytes);
      return true;
    } catch (thrown) {
      peer.failures += thrown instanceof PeerTimeout ? MAX_FAILURES : 1;
      logFailure(peer.address, thrown, options, name);
    }
  }
  return false;
}
