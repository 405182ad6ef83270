import { quoted } from "../../../common/errors.js";
import type { LoaderError } from "../../error.js";
import { yieldToEventLoop } from "../../../util/yield.js";
import { badArchive } from "./bad-archive.js";
import type { ByteReader } from "./byte-reader.js";
import { nameOf, checkGlobalHeader } from "./tar-extended.js";
import {
  BLOCK_BYTES,
  isZero,
  parseTarHeader,
  type TarHeader,
} from "./tar-header.js";

export interface TarEntry {
  readonly name: string;
  readonly kind: TarEntryKind;
  /** 0 unless the entry is a regular file. */
  readonly sizeBytes: number;
}

type TarEntryKind =
  "file" | "hard link" | "symbolic link" | "device" | "directory" | "FIFO";

/** The supported typeflags. Others are refused, because the meaning of their data is unknown. */
const KINDS: ReadonlyMap<string, TarEntryKind> = new Map([
  ["0", "file"],
  ["\0", "file"],
  ["1", "hard link"],
  ["2", "symbolic link"],
  ["3", "device"],
  ["4", "device"],
  ["5", "directory"],
  ["6", "FIFO"],
]);

const MAX_ENTRIES = 1000;
const MAX_EXTENDED_BYTES = 64 * 1024;
/**
 * Limit on the total size of all extended headers, about 1 KB per entry. Parsing extended headers
 * is the most expensive step.
 */
const MAX_TOTAL_EXTENDED_BYTES = 1024 * 1024;

/**
 * Reads an archive's entries in order. `next` skips any data of the previous entry that was not
 * read with {@link TarArchive.data}.
 */
interface TarArchive {
  /**
   * Returns null at the end of the archive, after checking that only zeros follow.
   * @throws LoaderError artifact-invalid
   */
  next(): Promise<TarEntry | null>;
  /** Streams the current entry's data. Can be read once. */
  data(): AsyncGenerator<Uint8Array>;
}

/** @param maxDataBytes the size limit for each entry */
export function tarArchive(
  reader: ByteReader,
  maxDataBytes: number,
): TarArchive {
  let entries = 0;
  let totalExtendedBytes = 0;
  let dataBytes = 0;
  let paddingBytes = 0;

  async function* data() {
    while (dataBytes > 0) {
      const chunk = await reader.takeSome(dataBytes);
      if (chunk === null) throw truncated();
      dataBytes -= chunk.length;
      yield chunk;
    }
  }

  async function skipData() {
    const unread = data();
    while ((await unread.next()).done !== true);
    await takeExactly(reader, paddingBytes);
    paddingBytes = 0;
  }

  /** Reads the next header block, which may be an extended header. */
  async function nextHeader(): Promise<TarHeader | null> {
    const block = await takeExactly(reader, BLOCK_BYTES);
    return isZero(block) ? null : parseTarHeader(block);
  }

  async function extendedBytes({ sizeBytes }: TarHeader): Promise<Uint8Array> {
    if (sizeBytes > MAX_EXTENDED_BYTES) {
      throw badArchive(
        `has an extended header of ${sizeBytes} bytes, at most ${MAX_EXTENDED_BYTES} are allowed`,
      );
    }
    totalExtendedBytes += sizeBytes;
    if (totalExtendedBytes > MAX_TOTAL_EXTENDED_BYTES) {
      throw badArchive(
        `has extended headers of more than ${MAX_TOTAL_EXTENDED_BYTES} bytes in all`,
      );
    }
    const bytes = await takeExactly(reader, sizeBytes);
    await takeExactly(reader, paddingOf(sizeBytes));
    await yieldToEventLoop();
    return bytes;
  }

  function count() {
    entries += 1;
    if (entries > MAX_ENTRIES)
      throw badArchive(`has more than ${MAX_ENTRIES} entries`);
  }

  async function next(): Promise<TarEntry | null> {
    await skipData();
    /** The extended headers of the next entry, by typeflag. */
    const extended = new Map<string, Uint8Array>();
    for (;;) {
      const header = await nextHeader();
      if (header === null) {
        if (extended.size > 0)
          throw badArchive("ends with an extended header that has no entry");
        await readToEnd(reader);
        return null;
      }
      switch (header.typeflag) {
        case "x":
        case "L":
        case "K":
          if (extended.has(header.typeflag))
            throw badArchive("has two extended headers for one entry");
          extended.set(header.typeflag, await extendedBytes(header));
          continue;
        case "g":
          count();
          checkGlobalHeader(await extendedBytes(header));
          continue;
        default:
      }
      count();
      const entry = entryOf(header, nameOf(header, extended));
      if (entry.sizeBytes > maxDataBytes) {
        throw badArchive(
          `has an entry ${quoted(entry.name)} of ${entry.sizeBytes} bytes, at most ${maxDataBytes} are read`,
        );
      }
      dataBytes = entry.sizeBytes;
      paddingBytes = paddingOf(entry.sizeBytes);
      return entry;
    }
  }

  return { next, data };
}

function entryOf({ typeflag, sizeBytes }: TarHeader, name: string): TarEntry {
  const kind = KINDS.get(typeflag);
  if (kind === undefined) {
    throw badArchive(
      `has an entry ${quoted(name)} of type ${quoted(typeflag)}${typeflag === "S" ? ", a sparse file" : ""}`,
    );
  }
  // If a non-file entry has a size, tar implementations disagree on whether the next block is data
  // or a header.
  if (kind !== "file" && sizeBytes > 0)
    throw badArchive(`has a ${kind} ${quoted(name)} with data`);
  return { name, kind, sizeBytes };
}

/** Checks that only zeros follow the first end-of-archive block. */
async function readToEnd(reader: ByteReader): Promise<void> {
  const second = await takeExactly(reader, BLOCK_BYTES);
  let chunk: Uint8Array | null = second;
  while (chunk !== null) {
    if (!isZero(chunk)) throw badArchive("has trailing bytes after its end");
    chunk = await reader.takeSome(Infinity);
  }
}

async function takeExactly(
  reader: ByteReader,
  count: number,
): Promise<Uint8Array> {
  const bytes = await reader.take(count);
  if (bytes.length < count) throw truncated();
  return bytes;
}

function paddingOf(sizeBytes: number): number {
  const over = sizeBytes % BLOCK_BYTES;
  return over === 0 ? 0 : BLOCK_BYTES - over;
}

function truncated(): LoaderError {
  return badArchive("is truncated");
}
