/**
 * Decodes requests and encodes responses. The SDK's own codec is too slow for google.protobuf.Struct in an
 * interpreter, so this file handles the fields that contain one, and leaves the others to the SDK.
 */
import {
  RunFunctionRequest,
  RunFunctionResponse,
} from "@crossplane-org/function-sdk-typescript";

import { readResource, writeResource } from "./resource.js";
import { decodeStruct, encodeStruct } from "./struct.js";
import { concat, Reader, tagOf, Writer } from "./wire.js";

/** @import { Resource, Resources, Schema, State } from "@crossplane-org/function-sdk-typescript" */

// Field numbers of run_function.proto.
const REQUEST = {
  observed: tagOf(2),
  desired: tagOf(3),
  input: tagOf(4),
  context: tagOf(5),
};
/** @type {Map<number, [field: "extraResources" | "requiredResources" | "requiredSchemas", ValueReader, kind: string]>} */
const REQUEST_MAPS = new Map([
  [tagOf(6), ["extraResources", readResources, "extra"]],
  [tagOf(8), ["requiredResources", readResources, "required"]],
  [tagOf(9), ["requiredSchemas", readSchema, "the schema of"]],
]);
const RESPONSE = { desired: tagOf(2), context: tagOf(4), output: tagOf(7) };
const STATE = { composite: tagOf(1), resources: tagOf(2) };
const ENTRY = { key: tagOf(1), value: tagOf(2) };
const RESOURCES_ITEMS = tagOf(1);
const SCHEMA_OPENAPI = tagOf(1);

/** Fields of a State that this SDK does not know. They are returned with it. */
const UNKNOWN = Symbol("unknown fields");

/** @typedef {State & { [UNKNOWN]?: Uint8Array }} DecodedState */
/** @typedef {(reader: Reader, end: number, name: string) => unknown} ValueReader */

/**
 * @param {Uint8Array} bytes
 * @returns {RunFunctionRequest}
 */
export function decodeRequest(bytes) {
  const reader = new Reader(bytes);
  const end = bytes.length;
  /** @type {Partial<RunFunctionRequest>} */
  const request = {};
  /** @type {Uint8Array} */
  let others = new Uint8Array(0);
  while (reader.position < end) {
    const start = reader.position;
    const tag = reader.varint();
    const map = REQUEST_MAPS.get(tag);
    if (map !== undefined) {
      const [field, readValue, kind] = map;
      const entries = (request[field] ??= {});
      readEntry(reader, reader.enter(end), entries, readValue, kind);
    } else if (tag === REQUEST.observed)
      request.observed = readState(reader, reader.enter(end), "observed");
    else if (tag === REQUEST.desired)
      request.desired = readState(reader, reader.enter(end), "desired");
    else if (tag === REQUEST.input)
      request.input = decodeStruct(reader.content(end), "the input");
    else if (tag === REQUEST.context)
      request.context = decodeStruct(reader.content(end), "the context");
    else others = concat(others, reader.field(start, end));
  }
  return Object.assign(RunFunctionRequest.decode(others), request);
}

/**
 * @param {RunFunctionResponse} response
 * @returns {Uint8Array}
 */
export function encodeResponse(response) {
  const { desired, context, output, ...others } = response;
  const writer = new Writer();
  if (output !== undefined) {
    writer.field(RESPONSE.output, encodeStruct(output, "the output"));
  }
  if (context !== undefined) {
    writer.field(RESPONSE.context, encodeStruct(context, "the context"));
  }
  if (desired !== undefined) writeDesired(writer, desired);
  const message = /** @type {RunFunctionResponse} */ (others);
  writer.raw(RunFunctionResponse.encode(message).finish());
  return writer.finish();
}

/**
 * @param {Reader} reader
 * @param {number} end
 * @param {"observed" | "desired"} kind
 * @returns {State}
 */
function readState(reader, end, kind) {
  /** @type {DecodedState} */
  const state = { composite: undefined, resources: {} };
  while (reader.position < end) {
    const start = reader.position;
    const tag = reader.varint();
    if (tag === STATE.resources)
      readEntry(reader, reader.enter(end), state.resources, readResource, kind);
    else if (tag === STATE.composite)
      state.composite = readResource(
        reader,
        reader.enter(end),
        `the ${kind} composite resource`,
      );
    else state[UNKNOWN] = concat(state[UNKNOWN], reader.field(start, end));
  }
  return state;
}

/**
 * @param {Writer} writer
 * @param {DecodedState} state
 * @returns {void}
 */
function writeDesired(writer, { composite, resources, [UNKNOWN]: unknown }) {
  const mark = writer.size;
  if (unknown !== undefined) writer.raw(unknown);
  const keys = Object.keys(resources);
  for (let index = keys.length - 1; index >= 0; index--) {
    const key = /** @type {string} */ (keys[index]);
    const resource = resources[key];
    if (resource === undefined) continue;
    const entryMark = writer.size;
    writeResource(writer, ENTRY.value, resource, `desired resource "${key}"`);
    writer.string(ENTRY.key, key);
    writer.header(STATE.resources, entryMark);
  }
  if (composite !== undefined) {
    writeResource(
      writer,
      STATE.composite,
      composite,
      "the desired composite resource",
    );
  }
  writer.header(RESPONSE.desired, mark);
}

/**
 * Reads a map entry into `map`.
 *
 * @param {Reader} reader
 * @param {number} end
 * @param {Record<string, unknown>} map
 * @param {ValueReader} readValue
 * @param {string} kind precedes `resource "<key>"` in errors
 * @returns {void}
 */
function readEntry(reader, end, map, readValue, kind) {
  let key = "";
  let value;
  while (reader.position < end) {
    const start = reader.position;
    const tag = reader.varint();
    if (tag === ENTRY.key) key = reader.string(end);
    else if (tag === ENTRY.value)
      value = readValue(reader, reader.enter(end), `${kind} resource "${key}"`);
    else reader.field(start, end);
  }
  // An omitted value is an empty message.
  value ??= readValue(reader, end, key);
  if (key !== "__proto__") map[key] = value;
  else {
    const flags = { enumerable: true, writable: true, configurable: true };
    Object.defineProperty(map, key, { value, ...flags });
  }
}

/**
 * @param {Reader} reader
 * @param {number} end
 * @param {string} name
 * @returns {Resources}
 */
function readResources(reader, end, name) {
  /** @type {Resource[]} */
  const items = [];
  while (reader.position < end) {
    const start = reader.position;
    if (reader.varint() !== RESOURCES_ITEMS) reader.field(start, end);
    else items.push(readResource(reader, reader.enter(end), name));
  }
  return { items };
}

/**
 * @param {Reader} reader
 * @param {number} end
 * @param {string} name
 * @returns {Schema}
 */
function readSchema(reader, end, name) {
  let openapiV3;
  while (reader.position < end) {
    const start = reader.position;
    if (reader.varint() !== SCHEMA_OPENAPI) reader.field(start, end);
    else openapiV3 = decodeStruct(reader.content(end), name);
  }
  return { openapiV3 };
}
