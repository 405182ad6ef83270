import { resourceKindOf, type ResourceKind } from "../../admission/index.js";
import type { Cursor } from "../../util/formats/varint.js";
import { tag } from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";
import { contentOf } from "../protobuf/value-content.js";
import { decodeKey } from "../protobuf/wire.js";
import {
  bytesEqual,
  equalsAscii,
  readLength,
} from "../protobuf/quick-compare.js";
import { bodyOf } from "./resource.js";
import { type Part, structAt } from "../protobuf/same-struct.js";

/** The fields of a resource that identify it. A string is "" when it is absent or of another type. */
export interface ObjectHeader {
  /** Null = the resource has no valid `apiVersion` and `kind`. */
  readonly kind: ResourceKind | null;
  readonly apiVersion: string;
  readonly namespace: string;
  readonly name: string;
  readonly generateName: string;
}

/**
 * The name at a path of a resource's body; "" when there is none.
 * @throws FunctionError wire-malformed
 */
export function stringAt(resource: Part, ...path: string[]): string {
  const { bytes, pieces } = bodyOf(resource);
  const found = findValue(bytes, pieces, path);
  if (found.kind === "missing") return "";
  const content = contentOf(bytes, found.pieces);
  return content.kind === "string" ? decodeKey(bytes, content.scalar) : "";
}

/**
 * Reads the headers of many resources. The standard encoding that protobuf libraries write is read
 * in one pass. Other encodings fall back to {@link stringAt}, with the same result.
 */
export class HeaderReader {
  readonly #apiVersion = new Field("apiVersion", tag.string);
  readonly #kind = new Field("kind", tag.string);
  readonly #metadata = new Field("metadata", tag.struct);
  readonly #namespace = new Field("namespace", tag.string);
  readonly #name = new Field("name", tag.string);
  readonly #generateName = new Field("generateName", tag.string);
  readonly #objectFields = [this.#apiVersion, this.#kind, this.#metadata];
  readonly #metadataFields = [this.#namespace, this.#name, this.#generateName];
  #lastType = {
    apiVersion: "",
    kind: "",
    resourceKind: resourceKindOf("", ""),
  };

  /** @throws FunctionError wire-malformed */
  read(resource: Part): ObjectHeader {
    const { bytes, pieces } = bodyOf(resource);
    const body = pieces.length === 1 ? pieces[0] : undefined;
    const metadata = this.#metadata;
    if (
      body !== undefined &&
      scan(bytes, body.start, body.end, this.#objectFields) &&
      scan(bytes, metadata.start, metadata.end, this.#metadataFields)
    ) {
      const apiVersion = this.#apiVersion.text(bytes);
      return {
        kind: this.#kindOf(apiVersion, this.#kind.text(bytes)),
        apiVersion,
        namespace: this.#namespace.text(bytes),
        name: this.#name.text(bytes),
        generateName: this.#generateName.text(bytes),
      };
    }
    const apiVersion = stringAt(resource, "apiVersion");
    return {
      kind: this.#kindOf(apiVersion, stringAt(resource, "kind")),
      apiVersion,
      namespace: stringAt(resource, "metadata", "namespace"),
      name: stringAt(resource, "metadata", "name"),
      generateName: stringAt(resource, "metadata", "generateName"),
    };
  }

  /**
   * Reads only the namespace, in a third of the time.
   * @throws FunctionError wire-malformed
   */
  namespaceOf(resource: Part): string {
    const { bytes, pieces } = bodyOf(resource);
    const body = pieces.length === 1 ? pieces[0] : undefined;
    const metadata = this.#metadata;
    return body !== undefined &&
      scan(bytes, body.start, body.end, [metadata]) &&
      scan(bytes, metadata.start, metadata.end, [this.#namespace])
      ? this.#namespace.text(bytes)
      : stringAt(resource, "metadata", "namespace");
  }

  #kindOf(apiVersion: string, kind: string): ResourceKind | null {
    if (
      apiVersion !== this.#lastType.apiVersion ||
      kind !== this.#lastType.kind
    )
      this.#lastType = {
        apiVersion,
        kind,
        resourceKind: resourceKindOf(apiVersion, kind),
      };
    return this.#lastType.resourceKind;
  }
}

/**
 * Locates the Struct in the `metadata` of a resource's body, which is empty if there is none. Returns
 * null if the value is not an object.
 * @throws FunctionError wire-malformed
 */
export function metadataOf({ bytes, pieces }: Part): Part | null {
  const body = pieces.length === 1 ? pieces[0] : undefined;
  if (body && scan(bytes, body.start, body.end, [metadataField])) {
    const { start, end } = metadataField;
    return { bytes, pieces: [{ start, end }] };
  }
  return structAt({ bytes, pieces }, "metadata");
}

/**
 * Reads `spec.writeConnectionSecretToRef`. Returns null only if the field is absent.
 * @throws FunctionError wire-malformed
 */
export function secretReferenceOf(
  resource: Part,
): Pick<ObjectHeader, "name" | "namespace"> | null {
  const { bytes, pieces } = bodyOf(resource);
  const body = pieces.length === 1 ? pieces[0] : undefined;
  const { name, namespace, reference, spec } = referenceFields;
  if (
    body !== undefined &&
    scan(bytes, body.start, body.end, [spec]) &&
    scan(bytes, spec.start, spec.end, [reference]) &&
    scan(bytes, reference.start, reference.end, [name, namespace])
  )
    return reference.end === 0
      ? null
      : {
          name: decodeKey(bytes, name),
          namespace: decodeKey(bytes, namespace),
        };
  const path = ["spec", "writeConnectionSecretToRef"];
  if (findValue(bytes, pieces, path).kind === "missing") return null;
  return {
    name: stringAt(resource, ...path, "name"),
    namespace: stringAt(resource, ...path, "namespace"),
  };
}

/** A Struct key, and the range where {@link scan} last found its value. */
class Field {
  readonly key: Uint8Array;
  readonly valueTag: number;
  start = 0;
  end = 0;
  #lastText = "";

  constructor(key: string, valueTag: number) {
    this.key = Buffer.from(key);
    this.valueTag = valueTag;
  }

  /**
   * Decodes the value. Reuses the previous resource's string if the bytes are equal, which is
   * common and cheaper than decoding.
   */
  text(bytes: Uint8Array): string {
    const { start, end } = this;
    if (start === end) return "";
    if (!equalsAscii(bytes, start, end, this.#lastText))
      this.#lastText = decodeKey(bytes, this);
    return this.#lastText;
  }
}

const metadataField = new Field("metadata", tag.struct);
const referenceFields = {
  spec: new Field("spec", tag.struct),
  reference: new Field("writeConnectionSecretToRef", tag.struct),
  name: new Field("name", tag.string),
  namespace: new Field("namespace", tag.string),
};

/**
 * Locates `fields` in a Struct. Returns false if an entry or a wanted value has a non-standard
 * encoding.
 */
function scan(
  bytes: Uint8Array,
  start: number,
  end: number,
  fields: readonly Field[],
): boolean {
  for (const field of fields) field.start = field.end = 0;
  const cursor: Cursor = { bytes, at: start };
  while (cursor.at < end) {
    const entryEnd = enter(cursor, tag.entry, end);
    const keyEnd = enter(cursor, tag.key, entryEnd);
    if (keyEnd === -1) return false;
    const keyStart = cursor.at;
    cursor.at = keyEnd;
    if (enter(cursor, tag.value, entryEnd) !== entryEnd) return false;
    for (const field of fields) {
      const { key } = field;
      if (keyEnd - keyStart !== key.length) continue;
      if (!bytesEqual(bytes, keyStart, keyEnd, key, 0, key.length)) continue;
      if (enter(cursor, field.valueTag, entryEnd) !== entryEnd) return false;
      field.start = cursor.at;
      field.end = entryEnd;
    }
    cursor.at = entryEnd;
  }
  return true;
}

/**
 * Advances into a length-delimited field and returns its end; -1 if the tag differs or the field is
 * too long.
 */
function enter(cursor: Cursor, fieldTag: number, end: number): number {
  if (cursor.at >= end || cursor.bytes[cursor.at++] !== fieldTag) return -1;
  const length = readLength(cursor, end);
  return length === -1 ? -1 : cursor.at + length;
}
