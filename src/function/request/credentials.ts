import type { ModuleSource } from "../../common/ports.js";
import { FunctionError } from "../error.js";
import { entryKeyNumber, readMapEntry } from "../protobuf/map-entry.js";
import {
  piecesOf,
  tooManyOccurrences,
  bytesValues,
  decodeText,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import type { ScannedRequest } from "./request.js";

/** The key-value data of a step credential. */
export type CredentialData = ReadonlyMap<string, Uint8Array>;

/**
 * Maximum number of keys across all step credentials that are read. A Secret holds at most 1 MiB.
 */
export const maxDataKeys = 16_384;

/** Maximum number of key fields in one `credentials` map entry. Encoders write exactly one. */
export const maxEntryNames = 8;

/**
 * Removes the step credentials that are not in `granted` from a request. All other bytes keep their
 * order, and the request is copied only if something is removed.
 *
 * A map entry is kept or removed as a whole. It is kept only if every key in it is granted, so its
 * values belong to a granted credential no matter how a decoder pairs keys with values. Duplicate
 * entries for a granted name are all kept. Any other field with the `credentials` field number is
 * removed, even if decoders would skip it.
 * @throws FunctionError wire-malformed when an entry is too malformed to check
 */
export function withholdCredentials(
  request: ScannedRequest,
  granted: ReadonlySet<string>,
): Uint8Array {
  const { bytes } = request;
  const withheld = request.credentials.filter(
    (field) => !isGranted(bytes, field, granted),
  );
  return withheld.length === 0 ? bytes : removeRanges(bytes, withheld);
}

/**
 * Lists the step credentials that a module does not receive, although its author may expect them.
 * @param carried the credentials that are forwarded to the module
 */
export function withheldNames(
  names: Iterable<string>,
  carried: ReadonlySet<string>,
  source: ModuleSource,
): string[] {
  // The pull credential is for the registry, so no module expects it.
  const pullCredential = source.type === "OCI" ? source.credentials : null;
  return [...names].filter(
    (name) => !carried.has(name) && name !== pullCredential,
  );
}

/** Lists the names of the request's step credentials. Skips malformed entries and never throws. */
export function credentialNames(request: ScannedRequest): string[] {
  const { bytes } = request;
  return request.credentials.flatMap((field) => {
    try {
      const entry = entryOf(bytes, field);
      return entry === undefined ? [] : [readMapEntry(bytes, entry).key];
    } catch {
      // A malformed entry is never forwarded to a module either.
      return [];
    }
  });
}

/**
 * Reads the named step credentials from the request, as a protobuf decoder would. The values are
 * views of the request's bytes, not copies.
 * @throws FunctionError wire-malformed, also when they have more than {@link maxDataKeys} keys
 */
export function readCredentials(
  request: ScannedRequest,
  names: Iterable<string>,
): ReadonlyMap<string, CredentialData> {
  const { bytes } = request;
  const wanted = new Set(names);
  if (wanted.size === 0) return new Map();
  const found = new Map<string, readonly WireRange[]>();
  for (const field of request.credentials) {
    const entry = entryOf(bytes, field);
    if (entry === undefined) continue;
    const { key, values } = readMapEntry(bytes, entry);
    if (wanted.has(key)) found.set(key, values);
  }
  const state = { bytes, keyCount: 0 };
  return new Map(
    [...found].map(([name, pieces]) => [name, readData(state, pieces)]),
  );
}

const credentialsDataNumber = 1;
const dataEntriesNumber = 1;

/**
 * Returns the map entry in a `credentials` field, or undefined if the field has the wrong wire
 * type.
 */
function entryOf(bytes: Uint8Array, field: WireRange): WireRange | undefined {
  const reader = new WireReader(bytes, field);
  reader.next();
  return reader.wireType === wireType.bytes ? reader.value() : undefined;
}

/**
 * Whether every key of a map entry is granted. Conforming decoders use the last key, or "" if there
 * is none. A lax decoder may use the first key, or a key of the wrong wire type, so all are
 * checked.
 */
function isGranted(
  bytes: Uint8Array,
  field: WireRange,
  granted: ReadonlySet<string>,
): boolean {
  // Common case: nothing is granted, so the entry need not be parsed.
  if (granted.size === 0) return false;
  const entry = entryOf(bytes, field);
  if (entry === undefined) return false;
  let nameCount = 0;
  const reader = new WireReader(bytes, entry);
  while (reader.next()) {
    if (reader.fieldNumber !== entryKeyNumber) continue;
    if (reader.wireType !== wireType.bytes) return false;
    nameCount += 1;
    if (nameCount > maxEntryNames)
      throw tooManyOccurrences("key", maxEntryNames);
    if (!granted.has(decodeText(bytes, reader.value()))) return false;
  }
  return nameCount > 0 || granted.has("");
}

/** Copies `bytes` without the `removed` ranges. Adjacent ranges produce no empty slices. */
function removeRanges(
  bytes: Uint8Array,
  removed: readonly WireRange[],
): Uint8Array {
  const kept: Uint8Array[] = [];
  let keptFrom = 0;
  for (const { start, end } of removed) {
    if (start > keptFrom) kept.push(bytes.subarray(keptFrom, start));
    keptFrom = end;
  }
  kept.push(bytes.subarray(keptFrom));
  return Buffer.concat(kept);
}

interface ReadState {
  readonly bytes: Uint8Array;
  keyCount: number;
}

/** Reads the data of one Credentials message from its byte ranges. */
function readData(
  state: ReadState,
  credentials: readonly WireRange[],
): CredentialData {
  const { bytes } = state;
  const data = new Map<string, Uint8Array>();
  for (const piece of piecesOf(
    bytes,
    credentials,
    credentialsDataNumber,
    "credential_data",
  )) {
    for (const entry of bytesValues(bytes, piece, dataEntriesNumber)) {
      countKey(state);
      const { key, values } = readMapEntry(bytes, entry);
      const { start, end } = values.at(-1) ?? { start: 0, end: 0 };
      data.set(key, bytes.subarray(start, end));
    }
  }
  return data;
}

function countKey(state: ReadState): void {
  state.keyCount += 1;
  if (state.keyCount <= maxDataKeys) return;
  throw new FunctionError(
    "wire-malformed",
    `the step's credentials have more than ${maxDataKeys} keys`,
  );
}
