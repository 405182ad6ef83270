import { setMaxListeners } from "node:events";
import { setTimeout as delay } from "node:timers/promises";

import { quoted } from "../../common/errors.js";
import type { LogFields } from "../../common/ports.js";
import { holdLease } from "./client.js";
import { copyFiles, type FileOptions } from "./copy-files.js";
import { copyRecords } from "./copy-records.js";
import {
  findPeers,
  hasEnded,
  logFailure,
  MAX_FAILURES,
  type Peer,
  readIndex,
} from "./discovery.js";
import type { PeerAddress, Selection } from "./protocol.js";

/** Readiness waits this long for the unused modules, so that a small cache is complete by then. */
const UNUSED_WAIT_MS = 300;

export interface CopyOptions extends FileOptions {
  readonly timeoutMs: number;
  /** Called when the modules in use have been copied, so that the server may become ready. */
  readonly onReady?: () => void;
}

/**
 * Copies what the local cache lacks from peers, until `timeoutMs` elapses: first the modules in use,
 * then the others. Never evicts cached files, and never rejects. A module that is not copied is
 * downloaded and compiled on first use.
 */
export async function copyFromPeers(given: CopyOptions): Promise<void> {
  const { clock, files, key, logger } = given;
  const startedAtMs = clock.monotonicMs();
  const elapsedMs = () => Math.round(clock.monotonicMs() - startedAtMs);
  const stop = new AbortController();
  const { signal } = stop;
  // Each peer has up to three concurrent requests.
  setMaxListeners(0, signal);
  const abort = () => stop.abort();
  const timer = setTimeout(abort, given.timeoutMs);
  given.signal.addEventListener("abort", abort);
  const options = { ...given, signal };

  const peers = await findPeers(options);
  for (const { address, compatibilityHash: hash } of peers) {
    if (hash === files.compatibilityHash) continue;
    const reason = `its code is for other CPU features or engine settings: expected ${files.compatibilityHash}, got ${quoted(hash)}`;
    logFailure(address, new Error(reason), options);
  }
  const exited = new Set<PeerAddress>();
  for (const { address } of peers)
    holdLease({ peer: address, key, signal }, () => exited.add(address));
  logger.info(
    { ...(await copy(peers, "in-use", options)), elapsedMs: elapsedMs() },
    "finished copying compiled code from peers",
  );

  async function copyUnused(): Promise<void> {
    const healthy = peers.filter(({ failures }) => failures < MAX_FAILURES);
    if (healthy.length === 0 || signal.aborted) return;
    const unused = { ...options, exited };
    const rest = await Promise.all(
      healthy.map((peer) => withUnusedFiles(peer, unused)),
    );
    logger.info(
      { ...(await copy(rest.flat(), "all", unused)), elapsedMs: elapsedMs() },
      "finished copying unused modules from peers",
    );
  }

  const copying = copyUnused();
  await Promise.race([copying, delay(UNUSED_WAIT_MS)]);
  given.onReady?.();
  await copying;
  clearTimeout(timer);
  given.signal.removeEventListener("abort", abort);
  // This releases the leases.
  abort();
}

/** Lists the files that were not in a peer's first index. Returns nothing if the peer fails. */
async function withUnusedFiles(
  peer: Peer,
  options: CopyOptions,
): Promise<Peer[]> {
  const all = await readIndex(peer.address, "all", options);
  if ("thrown" in all) {
    logFailure(peer.address, all.thrown, options);
    if (!hasEnded(peer.address, options))
      options.metrics.peerCopyEnded("failed");
    return [];
  }
  const listed = new Set(peer.files.map(({ name }) => name));
  return [{ ...all, files: all.files.filter(({ name }) => !listed.has(name)) }];
}

/** Copies the files in the peers' indexes and their records, and counts the outcome. */
async function copy(
  peers: readonly Peer[],
  selection: Selection,
  options: CopyOptions,
): Promise<LogFields> {
  const [records, { blobs, code, lacksInUse }] = await Promise.all([
    copyRecords(peers, options),
    copyFiles(peers, options),
  ]);
  const timedOut = options.signal.aborted;
  const hasReachedLimit =
    timedOut || lacksInUse || peers.some(({ isTruncated }) => isTruncated);
  // It is normal that a limit ends the copy of unused modules.
  const isIncomplete =
    (records.hasFailed && !timedOut) ||
    blobs.failed > 0 ||
    (hasReachedLimit && selection === "in-use");
  const counts = { ...code, failed: code.failed || Number(isIncomplete) };
  for (const outcome of ["copied", "skipped", "failed"] as const)
    for (let count = 0; count < counts[outcome]; count += 1)
      options.metrics.peerCopyEnded(outcome);
  return {
    peers: peers.length,
    ...counts,
    records: records.count,
    blobs: blobs.copied,
    timedOut,
  };
}
