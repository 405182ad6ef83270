/** Encodes a {@link Tree} as JSON or protobuf. The usual encoders are recursive, and drop repeated keys. */
import type { DescField, DescMessage } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

import { type Member, type Nesting, repeated, type Tree } from "./tree.js";

/** Thrown for a tree that a protobuf message's schema cannot express. */
export class NotEncodable extends Error {}

/** The pieces of an encoding. Joining them at each level would copy a large value dozens of times. */
export type Chunks = readonly Uint8Array[];

export function encodeJson(tree: Tree): Chunks {
  if (typeof tree !== "object" || tree === null)
    return chunksOf(JSON.stringify(tree));
  if (tree.kind === "nesting") {
    const { inner, key, levels } = tree;
    const [open, close] =
      key === null ? ["[", "]"] : [`{${JSON.stringify(key)}:`, "}"];
    return chunksOf(
      open.repeat(levels),
      encodeJson(inner),
      close.repeat(levels),
    );
  }
  const isList = tree.kind === "list";
  const [first, ...rest] = encodeMembers(tree.members, ({ key, value }) =>
    chunksOf(isList ? "," : `,${JSON.stringify(key)}:`, encodeJson(value)),
  );
  const members = first === undefined ? [] : [first.subarray(1), ...rest];
  return chunksOf(isList ? "[" : "{", members, isList ? "]" : "}");
}

/** Encodes a `google.protobuf.Struct`. */
export function encodeStruct(tree: Tree): Chunks {
  if (typeof tree === "object" && tree?.kind === "nesting" && tree.key !== null)
    return mapEntry(
      1,
      tree.key,
      encodeValue({ ...tree, levels: tree.levels - 1 }),
    );
  return encodeMembers(membersOf(tree, "object"), ({ key, value }) =>
    mapEntry(1, key, encodeValue(value)),
  );
}

/** Encodes a message from its fields by JSON name, with enums as numbers and bytes as text. */
export function encodeMessage(schema: DescMessage, tree: Tree): Chunks {
  if (schema.typeName === "google.protobuf.Struct") return encodeStruct(tree);
  return encodeMembers(membersOf(tree, "object"), ({ key, value }) => {
    const known = schema.fields.find(({ jsonName }) => jsonName === key);
    return known ? encodeField(known, value) : field(UNKNOWN_FIELD, key);
  });
}

/** Encodes a length-delimited field. */
export function field(number: number, ...parts: Content[]): Chunks {
  const content = chunksOf(...parts);
  return [Uint8Array.from(fieldHeader(number, sizeOf(content))), ...content];
}

export function mapEntry(number: number, key: string, value: Content): Chunks {
  return field(number, field(1, key), field(2, value));
}

export function sizeOf(chunks: Chunks): number {
  return chunks.reduce((sum, { length }) => sum + length, 0);
}

type Content = Chunks | Uint8Array | string;

/** No message of the protocol has a field with this number. */
export const UNKNOWN_FIELD = 15;

/** Field numbers of `google.protobuf.Value`. */
const VALUE = { null: 1, number: 2, string: 3, bool: 4, struct: 5, list: 6 };

function encodeField(described: DescField, tree: Tree): Chunks {
  const { fieldKind, message, number } = described;
  const contentOf = (value: Tree): Chunks => {
    if (message !== undefined) return encodeMessage(message, value);
    if (typeof value !== "string") throw new NotEncodable();
    return chunksOf(value);
  };
  if (fieldKind === "map")
    return encodeMembers(membersOf(tree, "object"), ({ key, value }) =>
      mapEntry(number, key, contentOf(value)),
    );
  if (fieldKind === "list")
    return encodeMembers(membersOf(tree, "list"), ({ value }) =>
      field(number, contentOf(value)),
    );
  return typeof tree === "number"
    ? varintField(number, tree)
    : field(number, contentOf(tree));
}

function encodeValue(tree: Tree): Chunks {
  if (tree === null) return varintField(VALUE.null, 0);
  if (typeof tree === "boolean") return varintField(VALUE.bool, Number(tree));
  if (typeof tree === "string") return field(VALUE.string, tree);
  if (typeof tree === "number")
    return chunksOf(
      new BinaryWriter()
        .tag(VALUE.number, WireType.Bit64)
        .double(tree)
        .finish(),
    );
  if (tree.kind === "nesting") return encodeNesting(tree);
  if (tree.kind === "object") return field(VALUE.struct, encodeStruct(tree));
  return field(
    VALUE.list,
    encodeMembers(tree.members, ({ value }) => field(1, encodeValue(value))),
  );
}

/** Writes from the innermost value outwards, because each header has the size of all that follows it. */
function encodeNesting({ inner, key, levels }: Nesting): Chunks {
  const content = Buffer.concat(encodeValue(inner));
  const keyField = Buffer.concat(field(1, key ?? ""));
  const maxLevelBytes = 3 * MAX_HEADER_BYTES + keyField.length;
  const all = Buffer.allocUnsafe(content.length + levels * maxLevelBytes);
  let start = all.length;
  const prepend = (bytes: ArrayLike<number>): void => {
    start -= bytes.length;
    all.set(bytes, start);
  };
  const enclose = (number: number) =>
    prepend(fieldHeader(number, all.length - start));
  prepend(content);
  for (let level = 0; level < levels; level++) {
    if (key !== null) {
      enclose(2);
      prepend(keyField);
    }
    enclose(1);
    enclose(key === null ? VALUE.list : VALUE.struct);
  }
  return [all.subarray(start)];
}

const MAX_HEADER_BYTES = 6;

/** @param number at most 15, so that the tag is one byte */
function fieldHeader(number: number, length: number): number[] {
  const header = [(number << 3) | WireType.LengthDelimited];
  let rest = length;
  for (; rest > 0x7f; rest >>>= 7) header.push((rest & 0x7f) | 0x80);
  header.push(rest);
  return header;
}

function varintField(number: number, value: number): Chunks {
  return chunksOf(
    new BinaryWriter().tag(number, WireType.Varint).int32(value).finish(),
  );
}

function membersOf(tree: Tree, kind: "object" | "list"): readonly Member[] {
  if (typeof tree !== "object" || tree?.kind !== kind) throw new NotEncodable();
  return tree.members;
}

function encodeMembers(
  members: readonly Member[],
  encode: (member: Member) => Chunks,
): Chunks {
  return members.flatMap((member) =>
    member.copies === 1
      ? encode(member)
      : [repeated(Buffer.concat(encode(member)), member.copies)],
  );
}

function chunksOf(...parts: Content[]): Chunks {
  return parts.flatMap((part) =>
    typeof part === "string" ? Buffer.from(part) : part,
  );
}
