import type { FileHandle } from "node:fs/promises";

import { readVarint } from "../../../util/formats/varint.js";

/** A component's top-level import and export names, in declaration order. */
export interface ComponentNames {
  readonly imports: readonly string[];
  readonly exports: readonly string[];
}

const PREAMBLE = Buffer.from([0, 0x61, 0x73, 0x6d, 0x0d, 0, 1, 0]);
const IMPORT_SECTION = 10;
const EXPORT_SECTION = 11;
const MAX_U32_BYTES = 5;
/** Maximum size of a section header: the section ID and length. */
const SECTION_HEAD_BYTES = 1 + MAX_U32_BYTES;
/** Well above the number of definitions that a valid component can have, including nested ones. */
const MAX_SECTIONS = 200_000;
/** The names go into an OCI manifest, which registries limit to 4 MiB. */
const MAX_NAMES_BYTES = 1024 * 1024;

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Reads a component's import and export names from its sections, as wasmparser 0.254 does. Nested
 * components are skipped. The engine must have validated the bytes already, so errors for malformed
 * input are terse.
 * @param sizeBytes the file's size
 * @throws Error, also for more than 1 MiB of names
 */
export async function readComponentNames(
  file: FileHandle,
  sizeBytes: number,
): Promise<ComponentNames> {
  const names = { imports: [] as string[], exports: [] as string[] };
  const preamble = await readAt(file, 0, PREAMBLE.length);
  if (!preamble.equals(PREAMBLE)) throw parseError("invalid preamble");
  let sections = 0;
  let namesBytes = 0;
  for (let offset = PREAMBLE.length; offset < sizeBytes;) {
    sections += 1;
    if (sections > MAX_SECTIONS) throw parseError("too many sections");
    const length = Math.min(SECTION_HEAD_BYTES, sizeBytes - offset);
    const head = cursor(await readAt(file, offset, length));
    const id = head.byte();
    const contentBytes = head.u32();
    const start = offset + head.position();
    offset = start + contentBytes;
    if (offset > sizeBytes) throw parseError("invalid section length");
    if (id !== IMPORT_SECTION && id !== EXPORT_SECTION) continue;

    namesBytes += contentBytes;
    if (namesBytes > MAX_NAMES_BYTES) throw parseError("names are too long");
    const content = cursor(await readAt(file, start, contentBytes));
    const isImport = id === IMPORT_SECTION;
    const list = isImport ? names.imports : names.exports;
    for (let left = content.u32(); left > 0; left--) {
      list.push(readName(content));
      if (isImport) skipType(content);
      else skipExported(content);
    }
    if (!content.isAtEnd()) throw parseError("trailing bytes in a section");
  }
  return names;
}

type Cursor = ReturnType<typeof cursor>;

/** A bounds-checked sequential reader. */
function cursor(bytes: Buffer) {
  const position = { bytes, at: 0 };
  const take = (count: number): Buffer => {
    if (count > bytes.length - position.at)
      throw parseError("unexpected end of file");
    position.at += count;
    return bytes.subarray(position.at - count, position.at);
  };
  const byte = (): number => take(1).readUInt8();
  return {
    byte,
    take,
    u32(): number {
      const end = position.at + MAX_U32_BYTES;
      const value = readVarint(position, end);
      if (value >= 0 && value < 2 ** 32) return value;
      throw parseError(
        position.at < end ? "unexpected end of file" : "invalid integer",
      );
    },
    position: () => position.at,
    isAtEnd: () => position.at === bytes.length,
  };
}

function readName(content: Cursor): string {
  // Older tools write the name kind 1 for an interface name.
  if (content.byte() > 1) throw parseError("unknown name kind");
  return strictUtf8.decode(content.take(content.u32()));
}

/** Skips an export's sort, index and optional type. */
function skipExported(content: Cursor): void {
  skipSort(content);
  content.u32();
  const hasType = content.byte();
  if (hasType > 1) throw parseError("invalid export type");
  if (hasType === 1) skipType(content);
}

function skipType(content: Cursor): void {
  const sort = skipSort(content);
  // A type bound is either equality with a type index, or a fresh resource type, which has no
  // index.
  if (sort === TYPE && content.byte() === 1) return;
  content.u32();
}

const CORE = 0;
const CORE_MODULE = 0x11;
const VALUE = 2;
const TYPE = 3;
const INSTANCE = 5;

function skipSort(content: Cursor): number {
  const sort = content.byte();
  const isKnown =
    sort === CORE ? content.byte() === CORE_MODULE : sort <= INSTANCE;
  // No runtime supports component values yet.
  if (!isKnown || sort === VALUE)
    throw parseError("unsupported definition kind");
  return sort;
}

async function readAt(
  file: FileHandle,
  offset: number,
  length: number,
): Promise<Buffer> {
  const buffer = Buffer.alloc(length);
  let filled = 0;
  while (filled < length) {
    const { bytesRead } = await file.read(
      buffer,
      filled,
      length - filled,
      offset + filled,
    );
    if (bytesRead === 0) throw parseError("unexpected end of file");
    filled += bytesRead;
  }
  return buffer;
}

function parseError(what: string): Error {
  return new Error(`cannot read the names of a component: ${what}`);
}
