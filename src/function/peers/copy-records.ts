import pLimit from "p-limit";

import { quoted } from "../../common/errors.js";
import { type DownloadCache, timestampOf } from "../../loader/index.js";
import { downloadText } from "./client.js";
import {
  type DiscoveryOptions,
  hasEnded,
  logFailure,
  MAX_FAILURES,
  type Peer,
} from "./discovery.js";
import {
  MAX_RECORDS_RESPONSE_BYTES,
  parseRecords,
  RECORDS_PATH,
} from "./protocol.js";

const MAX_CONCURRENT_WRITES = 16;

interface RecordOptions extends DiscoveryOptions {
  readonly downloads: DownloadCache;
}

interface PeerRecord {
  readonly peer: Peer;
  readonly name: string;
  readonly content: Buffer;
  readonly ageMs: number;
}

/** Copies the newest version of each record. `count` is the number of new records. */
export async function copyRecords(
  peers: readonly Peer[],
  options: RecordOptions,
): Promise<{ readonly count: number; readonly hasFailed: boolean }> {
  const { clock, downloads, signal } = options;
  const lists = await Promise.all(
    peers.map((peer) => recordsOf(peer, options)),
  );
  const nowMs = clock.nowMs();
  const records = merged(lists.flatMap((list) => list ?? []));
  let hasFailed = lists.includes(null);
  let count = 0;
  /** Counted apart from a peer's failed files, which must not cost it its records. */
  const failures = new Map<Peer, number>();
  const limit = pLimit(MAX_CONCURRENT_WRITES);
  await limit.map(records, async ({ ageMs, content, name, peer }) => {
    if ((failures.get(peer) ?? 0) >= MAX_FAILURES || signal.aborted) return;
    try {
      const usedAtMs = Math.max(0, nowMs - ageMs);
      if (await downloads.addRecord(name, content, usedAtMs)) count += 1;
    } catch (thrown) {
      hasFailed = true;
      failures.set(peer, (failures.get(peer) ?? 0) + 1);
      logFailure(peer.address, thrown, options, quoted(name));
    }
  });
  return { count, hasFailed };
}

/** Orders records by their last use on any peer, and keeps the registry's latest response. */
function merged(records: readonly PeerRecord[]): Iterable<PeerRecord> {
  const byName = new Map<string, PeerRecord>();
  for (const record of records.toSorted((a, b) => a.ageMs - b.ageMs)) {
    const other = byName.get(record.name);
    if (other === undefined) byName.set(record.name, record);
    else if (timestampOf(record.content) > timestampOf(other.content))
      byName.set(record.name, { ...record, ageMs: other.ageMs });
  }
  return byName.values();
}

/** Returns null if the request failed. */
async function recordsOf(
  peer: Peer,
  options: RecordOptions,
): Promise<PeerRecord[] | null> {
  try {
    const text = await downloadText({
      peer: peer.address,
      key: options.key,
      path: RECORDS_PATH,
      selection: peer.selection,
      maxBytes: MAX_RECORDS_RESPONSE_BYTES,
      signal: options.signal,
    });
    return parseRecords(text).map((record) => ({
      ...record,
      peer,
      content: Buffer.from(record.content, "base64"),
    }));
  } catch (thrown) {
    logFailure(peer.address, thrown, options);
    return hasEnded(peer.address, options) ? [] : null;
  }
}
