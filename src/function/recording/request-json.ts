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
import { fromBinary } from "../../util/protobuf-decode.js";

/**
 * Values of all resources, the context and the Input together. Each takes up to 200 bytes of memory, and
 * a megabyte of ordinary resources has 70,000.
 */
const maxValues = 300_000;

const STRUCT_RULES = {
  subject: "the request",
  // What protobuf-es reads again.
  maxDepth: 90,
  maxValues,
};

/**
 * A RunFunctionRequest in protojson. The generated decoder has no bound, and takes two to four times as
 * long: here it reads only what lies outside of each `google.protobuf.Struct`.
 * @throws Error when it has too many values, nests too deeply or is malformed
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

/** The field has messages in it: one, a list or a map of them. */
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
  // A resource may be called `__proto__`.
  const json = Object.create(null) as JsonObject;
  for (const value of values) {
    const entry = readMapEntry(decoding.bytes, value);
    json[entry.key] = messageJson(message, entry.values, decoding);
  }
  return json;
}
