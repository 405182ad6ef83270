/** The SDK's Resource message, decoded lazily: a resource that the function never reads costs almost nothing. */
import { WireType } from "@bufbuild/protobuf/wire";
import { Resource } from "@crossplane-org/function-sdk-typescript";

import { decodeStruct, encodeStruct } from "./struct.js";
import { concat, tagOf } from "./wire.js";

/** @import { Reader, Writer } from "./wire.js" */

const STRUCT = tagOf(1);
const CONNECTION_DETAILS = tagOf(2);
const READY = tagOf(3, WireType.Varint);
/** The serialized field for READY_TRUE and READY_FALSE. */
const COMMON_READY = new Map(
  [1, 2].map((value) => [value, Uint8Array.of(READY, value)]),
);

/**
 * What a Resource keeps of the request.
 *
 * @typedef {object} Source
 * @property {string} name identifies the resource in errors
 * @property {Uint8Array | undefined} struct the serialized object, until it is read or replaced
 * @property {Uint8Array | undefined} unknown fields that this SDK does not know
 */
const SOURCE = Symbol("source");

/** @typedef {Resource & { [SOURCE]?: Source }} LazyResource */

/**
 * @param {Reader} reader
 * @param {number} end
 * @param {string} name identifies the resource in errors
 * @returns {Resource}
 */
export function readResource(reader, end, name) {
  /** @type {Source} */
  const source = { name, struct: undefined, unknown: undefined };
  let others;
  let ready = 0;
  while (reader.position < end) {
    const start = reader.position;
    const tag = reader.varint();
    if (tag === STRUCT) {
      source.struct = concat(source.struct, reader.content(end));
    } else if (
      tag === READY &&
      others === undefined &&
      isLastByte(reader, end)
    ) {
      ready = reader.varint();
    } else if (tag === READY || tag === CONNECTION_DETAILS) {
      others = concat(others, reader.field(start, end));
    } else source.unknown = concat(source.unknown, reader.field(start, end));
  }
  if (others === undefined) return lazyResource(source, {}, ready);
  const rest = Resource.decode(others);
  return lazyResource(source, rest.connectionDetails, rest.ready);
}

/**
 * @param {Reader} reader
 * @param {number} end
 * @returns {boolean} whether the rest of the message is a varint of one byte, as it is for `ready`
 */
function isLastByte({ bytes, position }, end) {
  return position === end - 1 && Number(bytes[position]) < 0x80;
}

/**
 * @param {Writer} writer
 * @param {number} tag
 * @param {LazyResource} message
 * @param {string} name identifies the resource in errors
 * @returns {void}
 */
export function writeResource(writer, tag, message, name) {
  const { connectionDetails, ready } = message;
  // A Kubernetes object in place of its Resource would otherwise be sent as an empty resource.
  if (connectionDetails === undefined && !("resource" in message)) {
    throw new TypeError(
      `cannot encode ${name}: expected a Resource, got an object without the field "resource"; wrap it with fromObject()`,
    );
  }
  const mark = writer.size;
  const unknown = message[SOURCE]?.unknown;
  if (unknown !== undefined) writer.raw(unknown);
  if (ready) writer.raw(COMMON_READY.get(ready) ?? encodeOthers({}, ready));
  if (connectionDetails && Object.keys(connectionDetails).length > 0) {
    requireBytes(connectionDetails, name);
    writer.raw(encodeOthers(connectionDetails, 0));
  }
  let struct = unreadStruct(message);
  if (struct === undefined) {
    const { resource } = message;
    if (resource !== undefined) struct = encodeStruct(resource, name);
  }
  if (struct !== undefined) writer.field(STRUCT, struct);
  writer.header(tag, mark);
}

/**
 * @param {LazyResource} message
 * @returns {Resource | undefined} an independent copy, unless the function has read or replaced the object
 */
export function copyIfUnread(message) {
  const source = message[SOURCE];
  if (!source || unreadStruct(message) === undefined) return undefined;
  const details = { ...message.connectionDetails };
  return lazyResource({ ...source }, details, message.ready);
}

/**
 * @param {Source} source
 * @param {Resource["connectionDetails"]} connectionDetails
 * @param {Resource["ready"]} ready
 * @returns {LazyResource}
 */
function lazyResource(source, connectionDetails, ready) {
  /** @type {Resource["resource"]} */
  let object;
  return {
    get resource() {
      if (source.struct !== undefined) {
        object = decodeStruct(source.struct, source.name);
        source.struct = undefined;
      }
      return object;
    },
    set resource(value) {
      object = value;
      source.struct = undefined;
    },
    connectionDetails,
    ready,
    [SOURCE]: source,
  };
}

/**
 * @param {LazyResource} message
 * @returns {Uint8Array | undefined}
 */
function unreadStruct(message) {
  const struct = message[SOURCE]?.struct;
  if (struct === undefined) return undefined;
  // The function may have deleted or redefined the property.
  return Object.getOwnPropertyDescriptor(message, "resource")?.get && struct;
}

/**
 * @param {Resource["connectionDetails"]} connectionDetails
 * @param {string} name
 * @returns {void}
 */
function requireBytes(connectionDetails, name) {
  for (const [key, value] of Object.entries(connectionDetails)) {
    if (!ArrayBuffer.isView(value)) {
      throw new TypeError(
        `cannot encode ${name}: connectionDetails.${key}: expected a Buffer, got ${typeof value}`,
      );
    }
  }
}

/**
 * @param {Resource["connectionDetails"]} connectionDetails
 * @param {Resource["ready"]} ready
 * @returns {Uint8Array}
 */
function encodeOthers(connectionDetails, ready) {
  return Resource.encode({
    resource: undefined,
    connectionDetails,
    ready,
  }).finish();
}
