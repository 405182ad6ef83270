import {
  type DescField,
  type DescMessage,
  fromBinary,
  type JsonObject,
  type JsonValue,
  toJson,
} from "@bufbuild/protobuf";

import { RunFunctionRequestSchema } from "../../gen/run_function_pb.js";
import { objectFrom } from "../../util/formats/json.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import {
  decodeStruct,
  type StructRules,
  type ValueCount,
} from "../protobuf/struct.js";
import { WireReader, wireType, type WireRange } from "../protobuf/wire.js";
import { createSecretFilter, isReadInSecret } from "./secret-fields.js";

/**
 * Maximum total number of values in all resources, the context and the Input. Each takes up to 200
 * bytes of memory, and 1 MB of typical resources has 70,000.
 */
const MAX_VALUES = 300_000;

/** Shallow enough for protobuf-es to parse the recording again. */
const maxDepth = 90;

/**
 * Converts a RunFunctionRequest to protojson. The generated decoder has no limits and is two to
 * four times slower, so it decodes only the fields outside each `google.protobuf.Struct`.
 * @throws Error when the request has too many values, nests too deeply or is malformed
 */
export function requestJson(bytes: Uint8Array): JsonObject {
  return decodeRequest(bytes, MAX_VALUES, false);
}

/**
 * Like {@link requestJson}, with only the parts that may hold secrets. It finds those on the wire,
 * so most resources are not decoded.
 */
export function secretPartsJson(
  bytes: Uint8Array,
  maxValues = MAX_VALUES,
): JsonObject {
  return decodeRequest(bytes, maxValues, true);
}

interface Decoding {
  readonly bytes: Uint8Array;
  readonly count: ValueCount;
  readonly rules: StructRules;
  readonly isOnlySecrets: boolean;
}

function decodeRequest(
  bytes: Uint8Array,
  maxValues: number,
  isOnlySecrets: boolean,
): JsonObject {
  const rules = { subject: "the request", maxDepth, maxValues };
  return messageJson(
    RunFunctionRequestSchema,
    [{ start: 0, end: bytes.length }],
    { bytes, count: { values: 0 }, rules, isOnlySecrets },
  );
}

function structJson(
  pieces: readonly WireRange[],
  { bytes, count, isOnlySecrets, rules }: Decoding,
): JsonObject {
  const [piece, another] = pieces;
  // Encoders write one piece. In several, a Secret's kind may be apart from its data.
  if (!isOnlySecrets || piece === undefined || another !== undefined)
    return decodeStruct(bytes, pieces, rules, count);
  const mayHaveSecret = createSecretFilter(bytes, piece);
  if (!mayHaveSecret(piece)) return {};
  const select = (key: string, entry: WireRange) => {
    if (isReadInSecret(key)) return "all";
    return mayHaveSecret(entry) ? "some" : "none";
  };
  return decodeStruct(bytes, pieces, { ...rules, select }, count);
}

function messageJson(
  schema: DescMessage,
  pieces: readonly WireRange[],
  decoding: Decoding,
): JsonObject {
  const { bytes, count, isOnlySecrets, rules } = decoding;
  if (schema.typeName === "google.protobuf.Struct")
    return structJson(pieces, decoding);
  const scalars: Uint8Array[] = [];
  const messages = new Map<DescField, WireRange[]>();
  for (const piece of pieces) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (isOnlySecrets && ++count.values > rules.maxValues)
        throw new Error(`it has more than ${rules.maxValues} values`);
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
  const json = scalars.length === 0 ? {} : scalarsJson(schema, scalars);
  for (const [field, values] of messages)
    json[field.jsonName] = fieldJson(field, values, decoding);
  return json;
}

function scalarsJson(
  schema: DescMessage,
  scalars: readonly Uint8Array[],
): JsonObject {
  const message = fromBinary(schema, Buffer.concat(scalars), {
    readUnknownFields: false,
  });
  const json = toJson(schema, message) as JsonObject;
  // Copy the maps, such as connection details, because protobuf-es assigns their keys directly.
  for (const { fieldKind, jsonName } of schema.fields)
    if (fieldKind === "map" && jsonName in json)
      json[jsonName] = objectFrom(Object.entries(json[jsonName] as JsonObject));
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
  return objectFrom(
    values.map((value) => {
      const entry = readMapEntry(decoding.bytes, value);
      return [entry.key, messageJson(message, entry.values, decoding)];
    }),
  );
}
