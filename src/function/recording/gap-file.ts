import { randomBytes } from "node:crypto";
import { rm, writeFile } from "node:fs/promises";
import path from "node:path";

import { LRUCache } from "lru-cache";

import type { Clock } from "../../common/ports.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { entryLimit } from "../../util/lru.js";
import {
  GAP_LIFETIME_MS,
  gapOf,
  type GapReason,
  type RecordingGap,
  type RequestHeader,
} from "./format.js";

/**
 * Lists the requests that this process ran and has not recorded, so that a reader knows whether the
 * recording is complete. The file exists only while there are such requests.
 */
export interface GapFile {
  get(key: string): Gap | undefined;
  set(key: string, gap: Gap): void;
  delete(key: string): void;
  /** Flushes pending changes to the file. Never rejects. */
  close(): Promise<void>;
}

export interface Gap {
  readonly header: RequestHeader;
  readonly reason: GapReason;
}

const maxGaps = 20_000;
/**
 * Limits the cost of writing the file. Further unrecorded requests are summarized as one `unlisted`
 * line per module.
 */
const maxLines = 2_000;
const writeIntervalMs = 1_000;

export function createGapFile(dir: string, clock: Clock): GapFile {
  const file = path.join(dir, `gaps-${randomBytes(8).toString("hex")}.jsonl`);
  const gaps = new LRUCache<string, Gap>(entryLimit(maxGaps));
  let timer: NodeJS.Timeout | undefined;
  let lastWrite = Promise.resolve();
  let writtenAtMs = -Infinity;

  function lines(): RecordingGap[] {
    const listed: RecordingGap[] = [];
    const unlisted = new Map<string, RecordingGap>();
    const oldestMs = clock.nowMs() - GAP_LIFETIME_MS;
    for (const [key, { header, reason }] of [...gaps.entries()]) {
      const { module, time } = header;
      if (Date.parse(time) < oldestMs) gaps.delete(key);
      else if (listed.length < maxLines) listed.push(gapOf(header, reason));
      else if (!unlisted.has(module.digest))
        unlisted.set(
          module.digest,
          gapOf({ time, resource: null, module }, "unlisted"),
        );
    }
    return [...listed, ...unlisted.values()];
  }

  async function write(): Promise<void> {
    timer = undefined;
    writtenAtMs = clock.monotonicMs();
    const text = lines()
      .map((line) => `${JSON.stringify(line)}\n`)
      .join("");
    try {
      if (text === "") await rm(file, { force: true });
      else await writeFileAtomic(file, text, { fsync: "none" });
    } catch {
      // An empty file can still be created on a full disk. The recorder logs the write failure.
      await writeFile(file, "", { mode: 0o600 }).catch(() => undefined);
      scheduleWrite();
    }
  }

  function scheduleWrite(): void {
    timer ??= setTimeout(
      () => {
        lastWrite = lastWrite.then(write);
      },
      Math.max(0, writtenAtMs + writeIntervalMs - clock.monotonicMs()),
    ).unref();
  }

  return {
    get: (key) => gaps.peek(key),
    set(key, gap) {
      gaps.set(key, gap);
      scheduleWrite();
    },
    delete(key) {
      if (gaps.delete(key)) scheduleWrite();
    },
    async close() {
      if (timer !== undefined) lastWrite = lastWrite.then(write);
      clearTimeout(timer);
      await lastWrite;
      clearTimeout(timer);
    },
  };
}
