import { ReadySchema } from "../../gen/run_function_pb.js";
import { FunctionError } from "../error.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import {
  addPiece,
  type Chunks,
  fieldChunks,
  int32At,
  varintField,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import { bytesEqual } from "../protobuf/quick-compare.js";
import type { Part } from "../protobuf/same-struct.js";

/** Field numbers of Resource. */
export const resourceField = {
  resource: 1,
  connectionDetails: 2,
  ready: 3,
} as const;

/** Maximum number of fields in one Resource. Each connection detail is one. */
const maxResourceFields = 4_096;

/** A Resource message whose top-level fields are located but not decoded. */
interface ScannedResource {
  readonly body: Part;
  readonly connectionDetails: readonly WireRange[];
  /** The numeric value of the Ready enum; 0 if unset. */
  readonly ready: number;
  /** Fields that this protocol version does not define, including their tags. */
  readonly unknown: readonly WireRange[];
}

/** Whether two messages are one range each, with the same bytes. */
export function sameEncoding(a: Part, b: Part): boolean {
  const [one] = a.pieces;
  if (!one || a.pieces.length > 1 || b.pieces.length > 1) return false;
  return sameRange(a.bytes, one, b.bytes, b.pieces[0]);
}

/**
 * Whether two resources have the same connection details and unknown fields.
 * @throws FunctionError wire-malformed
 */
export function sameOtherFields(
  left: ScannedResource,
  right: ScannedResource,
): boolean {
  const [a, b] = [left.body.bytes, right.body.bytes];
  return (
    sameDetails(a, left, b, right) &&
    left.unknown.length === right.unknown.length &&
    left.unknown.every((field, at) => sameRange(a, field, b, right.unknown[at]))
  );
}

/**
 * Locates the Struct in a Resource.
 * @throws FunctionError wire-malformed
 */
export function bodyOf(resource: Part): Part {
  return readResource(resource).body;
}

/** @throws FunctionError wire-malformed, also when it has too many fields */
export function readResource({ bytes, pieces }: Part): ScannedResource {
  const body: WireRange[] = [];
  const connectionDetails: WireRange[] = [];
  const unknown: WireRange[] = [];
  let ready = 0;
  let count = 0;
  for (const piece of pieces) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (++count > maxResourceFields)
        throw new FunctionError(
          "wire-malformed",
          `a resource has more than ${maxResourceFields} fields and connection details`,
        );
      switch (reader.fieldNumber * 8 + reader.wireType) {
        case resourceField.resource * 8 + wireType.bytes:
          addPiece(body, reader.value(), "resource");
          break;
        case resourceField.connectionDetails * 8 + wireType.bytes:
          connectionDetails.push(reader.value());
          break;
        case resourceField.ready * 8 + wireType.varint:
          ready = int32At(bytes, reader.value());
          break;
        default:
          unknown.push({ start: reader.start, end: reader.end });
      }
    }
  }
  return { body: { bytes, pieces: body }, connectionDetails, ready, unknown };
}

/**
 * Encodes a Resource with only `resource` and `ready`. An unknown `ready` value becomes
 * "unspecified".
 * @param body an encoded Struct; omitted from the result if it has no chunks
 */
export function encodeResource(body: Chunks, ready: number): Chunks {
  const field =
    body.length > 0 ? fieldChunks(resourceField.resource, body) : [];
  if (ready === 0 || !(ready in ReadySchema.value)) return field;
  return [...field, varintField(resourceField.ready, ready)];
}

/**
 * Compares connection details. The last value of a key wins, and a missing value equals an empty
 * one.
 */
function sameDetails(
  a: Uint8Array,
  { connectionDetails: one }: ScannedResource,
  b: Uint8Array,
  { connectionDetails: other }: ScannedResource,
): boolean {
  if (one.length === 0 && other.length === 0) return true;
  const [details, others] = [detailsOf(a, one), detailsOf(b, other)];
  if (details.size !== others.size) return false;
  for (const [key, value] of details)
    if (!sameRange(a, value, b, others.get(key))) return false;
  return true;
}

/** Connection details by key. @throws FunctionError wire-malformed */
export function detailsOf(
  bytes: Uint8Array,
  entries: readonly WireRange[],
): Map<string, WireRange> {
  return new Map(
    entries.map((entry) => {
      const { key, values } = readMapEntry(bytes, entry);
      return [key, values.at(-1) ?? { start: 0, end: 0 }];
    }),
  );
}

function sameRange(
  a: Uint8Array,
  one: WireRange,
  b: Uint8Array,
  other: WireRange | undefined,
): boolean {
  if (other === undefined) return false;
  return bytesEqual(a, one.start, one.end, b, other.start, other.end);
}
