/**
 * Removes the UIDs from an observed object. Crossplane deletes in the foreground, so a tenant who knows
 * an object's UID can block its deletion with a dependent in any namespace.
 */
import { entryHasKey, mapEntryChunks } from "../protobuf/map-entry.js";
import type { Part } from "../protobuf/same-struct.js";
import { structFieldsNumber } from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";
import { contentOf, valueField } from "../protobuf/value-content.js";
import {
  type Chunks,
  fieldChunks,
  WireReader,
  wireType,
} from "../protobuf/wire.js";

const METADATA = [Buffer.from("metadata")];
const OWN_UID = [Buffer.from("uid")];
/** `managedFields` repeats the UID of each owner. */
const ALL_UIDS = ["uid", "ownerReferences", "managedFields"].map((key) =>
  Buffer.from(key),
);

/**
 * Returns the object's Struct without its UID, or null if it has none. The owners are removed too if
 * there is one besides the XR, because that may be another composed resource, as for a Usage.
 * @throws FunctionError wire-malformed
 */
export function withoutUids(body: Part): Chunks | null {
  const { bytes } = body;
  const found = findValue(bytes, body.pieces, ["metadata"]);
  if (found.kind === "missing") return null;
  const metadata = contentOf(bytes, found.pieces);
  if (metadata.kind !== "struct") return null;
  const { pieces } = metadata;
  if (findValue(bytes, pieces, ["uid"]).kind === "missing") return null;
  const secondOwner = findValue(bytes, pieces, ["ownerReferences", 1]);
  const hidden = secondOwner.kind === "found" ? ALL_UIDS : OWN_UID;
  const visible = withoutKeys({ bytes, pieces }, hidden);
  return [
    ...withoutKeys(body, METADATA),
    ...mapEntryChunks(
      structFieldsNumber,
      "metadata",
      fieldChunks(valueField.struct, visible),
    ),
  ];
}

/** Returns the bytes of a Struct around the entries with these keys. */
function withoutKeys({ bytes, pieces }: Part, keys: readonly Buffer[]): Chunks {
  const chunks: Uint8Array[] = [];
  for (const piece of pieces) {
    const reader = new WireReader(bytes, piece);
    let { start } = piece;
    while (reader.next()) {
      if (reader.fieldNumber !== structFieldsNumber) continue;
      if (reader.wireType !== wireType.bytes) continue;
      const entry = reader.value();
      if (!keys.some((key) => entryHasKey(bytes, entry, key))) continue;
      chunks.push(bytes.subarray(start, reader.start));
      start = reader.end;
    }
    chunks.push(bytes.subarray(start, piece.end));
  }
  return chunks;
}
