import pLimit from "p-limit";

import type { Clock, Digest } from "../../common/ports.js";
import type { ArtifactFiles } from "../../engine/index.js";
import {
  type DigestUse,
  type DownloadCache,
  KEEP_MS,
  RECORD_KEEP_MS,
  recordsToKeep,
  type StoredRecord,
} from "../../loader/index.js";
import type { CacheFiles } from "../../util/cache-files.js";
import { inCopyOrder } from "./copy-order.js";
import {
  type IndexEntry,
  MAX_INDEX_FILES,
  MAX_RECORD_BYTES,
  type OfferedRecord,
  type PeerIndex,
  type Selection,
} from "./protocol.js";

export interface OfferParts {
  readonly files: ArtifactFiles;
  readonly downloads: DownloadCache;
  readonly usesSince: (atMs: number) => Iterable<DigestUse>;
  readonly clock: Clock;
}

/** Lists the files that this replica offers, the most important first. */
export interface Offer {
  index(selection: Selection): Promise<PeerIndex>;
  /** Always includes the records in use, and adds the others until `signal` is aborted. */
  records(selection: Selection, signal: AbortSignal): Promise<OfferedRecord[]>;
  /**
   * Finds the files that a peer or an earlier process had in use. This process knows every later
   * use, so listing the files in use then needs no scan of the cache. Never rejects.
   */
  findInherited(): Promise<void>;
}

const MAX_CONCURRENT_READS = 16;

export function createOffer(parts: OfferParts): Offer {
  const { clock, downloads, files, usesSince } = parts;
  const recordDirs = Object.values(downloads.records);
  let inherited: { digests: Digest[]; records: string[] } | undefined;

  async function entriesOf(
    cache: CacheFiles,
    selection: Selection,
  ): Promise<IndexEntry[]> {
    if (selection === "all")
      return inCopyOrder(await cache.list(), usesSince, clock);
    const digests = inherited && new Set(inherited.digests);
    for (const { digest } of usesSince(clock.monotonicMs() - KEEP_MS))
      digests?.add(digest);
    const entries = inCopyOrder(await cache.list(digests), usesSince, clock);
    return entries.filter(({ ageMs }) => ageMs <= KEEP_MS);
  }

  async function recordsInUse(): Promise<StoredRecord[]> {
    const sinceMs = clock.nowMs() - RECORD_KEEP_MS;
    const only = inherited && { names: inherited.records, sinceMs };
    const lists = await Promise.all(recordDirs.map((dir) => dir.list(only)));
    return lists.flat().filter(({ usedAtMs }) => usedAtMs > sinceMs);
  }

  function withinLimit(records: readonly StoredRecord[]): StoredRecord[] {
    const bytesOf = (one: StoredRecord) => pathOf(one).length + one.sizeBytes;
    return recordsToKeep(records, MAX_RECORD_BYTES, bytesOf, clock.nowMs());
  }

  async function read(
    records: readonly StoredRecord[],
    signal?: AbortSignal,
  ): Promise<OfferedRecord[]> {
    const limit = pLimit(MAX_CONCURRENT_READS);
    const offered = await limit.map(records, async (record) => {
      if (signal?.aborted) return [];
      const directory = downloads.records[record.kind];
      // A sweep may remove a file at any time.
      const content = await directory.peek(record.name).catch(() => null);
      if (content === null) return [];
      return {
        name: pathOf(record),
        ageMs: Math.max(0, Math.round(clock.nowMs() - record.usedAtMs)),
        content: content.toString("base64"),
      };
    });
    return offered.flat();
  }

  return {
    async index(selection) {
      const code = await entriesOf(files, selection);
      const blobs = await entriesOf(downloads.blobs, selection);
      const records = await recordsInUse();
      return {
        compatibilityHash: files.compatibilityHash,
        files: code.slice(0, MAX_INDEX_FILES),
        blobs: blobs.slice(0, MAX_INDEX_FILES),
        selection,
        isTruncated:
          Math.max(code.length, blobs.length) > MAX_INDEX_FILES ||
          withinLimit(records).length < records.length,
      };
    },

    async records(selection, signal) {
      const inUse = await recordsInUse();
      const first = await read(withinLimit(inUse));
      if (selection === "in-use") return first;
      const paths = new Set(inUse.map(pathOf));
      const isUnused = (record: StoredRecord) => !paths.has(pathOf(record));
      const lists = await Promise.all(
        recordDirs.map((dir) => dir.list(undefined, signal)),
      );
      const all = withinLimit([...inUse, ...lists.flat().filter(isUnused)]);
      return [...first, ...(await read(all.filter(isUnused), signal))];
    },

    async findInherited() {
      const sinceMs = clock.nowMs() - KEEP_MS;
      const cached = [await files.list(), await downloads.blobs.list()].flat();
      inherited = {
        digests: cached
          .filter(({ modifiedAtMs }) => modifiedAtMs > sinceMs)
          .map(({ digest }) => digest),
        records: (await recordsInUse()).map(({ name }) => name),
      };
    },
  };
}

function pathOf({ kind, name }: StoredRecord): string {
  return `${kind}/${name}`;
}
