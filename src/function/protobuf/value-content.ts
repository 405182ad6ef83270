import { addPiece, WireReader, wireType, type WireRange } from "./wire.js";

/** The kind and location of a `google.protobuf.Value`'s content. A Value without a kind is null. */
export type ValueContent =
  /** For a scalar, the last occurrence wins. */
  | { readonly kind: ScalarKind; readonly scalar: WireRange }
  /** For an object or list, all occurrences merge. */
  | { readonly kind: ContainerKind; readonly pieces: readonly WireRange[] };

/**
 * Locates the content of the Value formed by the byte ranges `value`. The last kind wins, and
 * consecutive objects or lists merge. Replaced content is not parsed, because it may occur millions
 * of times.
 * @throws FunctionError wire-malformed, also when objects and lists occur too often
 */
export function contentOf(
  bytes: Uint8Array,
  value: readonly WireRange[],
): ValueContent {
  let kind: ScalarKind | ContainerKind = "null";
  let start = 0;
  let end = 0;
  // Replaced occurrences count towards the limit; otherwise a Value that alternates between two
  // kinds would bypass it.
  const pieces: WireRange[] = [];
  let firstPiece = 0;
  for (const range of value) {
    const reader = new WireReader(bytes, range);
    while (reader.next()) {
      const next = kindOf(reader);
      if (next === undefined) continue;
      if (isContainer(next)) {
        if (next !== kind) firstPiece = pieces.length;
        addPiece(pieces, reader.value(), containerName[next]);
      }
      start = reader.valueStart;
      end = reader.valueEnd;
      kind = next;
    }
  }
  if (isContainer(kind)) return { kind, pieces: pieces.slice(firstPiece) };
  return { kind, scalar: { start, end } };
}

type ScalarKind = "null" | "number" | "string" | "bool";
type ContainerKind = "struct" | "list";

const containerName = { struct: "struct_value", list: "list_value" } as const;

function isContainer(kind: ScalarKind | ContainerKind): kind is ContainerKind {
  return kind === "struct" || kind === "list";
}

/** Field numbers of google.protobuf.Value. */
export const valueField = {
  null: 1,
  number: 2,
  string: 3,
  bool: 4,
  struct: 5,
  list: 6,
} as const;

/** The Value kind of the reader's current field. Undefined for an unknown field. */
function kindOf(reader: WireReader): ScalarKind | ContainerKind | undefined {
  switch (reader.fieldNumber * 8 + reader.wireType) {
    case valueField.null * 8 + wireType.varint:
      return "null";
    case valueField.number * 8 + wireType.fixed64:
      return "number";
    case valueField.string * 8 + wireType.bytes:
      return "string";
    case valueField.bool * 8 + wireType.varint:
      return "bool";
    case valueField.struct * 8 + wireType.bytes:
      return "struct";
    case valueField.list * 8 + wireType.bytes:
      return "list";
    default:
      return undefined;
  }
}
