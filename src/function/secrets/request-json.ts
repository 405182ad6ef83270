import {
  type DescField,
  type DescMessage,
  type JsonObject,
  type JsonValue,
  toJson,
} from "@bufbuild/protobuf";

import { RunFunctionRequestSchema } from "../../gen/run_function_pb.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import { decodeStruct, type ValueCount } from "../protobuf/struct.js";
import { WireReader, wireType, type WireRange } from "../protobuf/wire.js";
import { fromBinary } from "../../util/formats/protobuf-decode.js";

/**
 * Maximum total number of values in all resources, the context and the Input. Each takes up to 200
 * bytes of memory, and 1 MB of typical resources has 70,000.
 */
const maxValues = 300_000;

const STRUCT_RULES = {
  subject: "the request",
  // Shallow enough for protobuf-es to parse the recording again.
  maxDepth: 90,
  maxValues,
};

/**
 * Converts a RunFunctionRequest to protojson. The generated decoder has no limits and is two to
 * four times slower, so it decodes only the fields outside each `google.protobuf.Struct`.
 * @throws Error when the request has too many values, nests too deeply or is malformed
 */
export function requestJson(bytes: Uint8Array): JsonObject {
  return messageJson(
    RunFunctionRequestSchema,
    [{ start: 0, end: bytes.length }],
    { bytes, count: { values: 0 } },
  );
}

interface Decoding {
  readonly bytes: Uint8Array;
  readonly count: ValueCount;
}

function messageJson(
  schema: DescMessage,
  pieces: readonly WireRange[],
  decoding: Decoding,
): JsonObject {
  const { bytes, count } = decoding;
  if (schema.typeName === "google.protobuf.Struct")
    return decodeStruct(bytes, pieces, STRUCT_RULES, count);
  const scalars: Uint8Array[] = [];
  const messages = new Map<DescField, WireRange[]>();
  for (const piece of pieces) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      const { fieldNumber } = reader;
      const field = schema.fields.find(({ number }) => number === fieldNumber);
      if (field?.message === undefined || reader.wireType !== wireType.bytes) {
        scalars.push(bytes.subarray(reader.start, reader.end));
        continue;
      }
      const values = messages.get(field) ?? [];
      values.push(reader.value());
      messages.set(field, values);
    }
  }
  const json = toJson(
    schema,
    fromBinary(schema, Buffer.concat(scalars), { readUnknownFields: false }),
  ) as JsonObject;
  for (const [field, values] of messages)
    json[field.jsonName] = fieldJson(field, values, decoding);
  return json;
}

/** Converts a field whose type is a message, a list of messages or a map of messages. */
function fieldJson(
  field: DescField,
  values: readonly WireRange[],
  decoding: Decoding,
): JsonValue {
  const { message } = field;
  if (message === undefined) return null;
  if (field.fieldKind === "list")
    return values.map((value) => messageJson(message, [value], decoding));
  if (field.fieldKind !== "map") return messageJson(message, values, decoding);
  // No prototype, because a resource may be named `__proto__`.
  const json = Object.create(null) as JsonObject;
  for (const value of values) {
    const entry = readMapEntry(decoding.bytes, value);
    json[entry.key] = messageJson(message, entry.values, decoding);
  }
  return json;
}
