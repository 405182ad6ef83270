/** Reads the required resources of a request. */
import {
  isJsonObject,
  type ReceivedObject,
  type RequiredObject,
} from "../../admission/index.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import type { Part } from "../protobuf/same-struct.js";
import { decodeValue } from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";
import {
  bytesValues,
  decodeText,
  WireReader,
  wireType,
} from "../protobuf/wire.js";
import { maxScannedFields } from "../response/response-fields.js";
import { HeaderReader } from "../state/object-header.js";
import { bodyOf } from "../state/resource.js";
import { requestField } from "./request.js";

/** The maps of required resources, by field number. */
export const REQUIRED_FIELDS: ReadonlyMap<number, string> = new Map([
  [requestField.extraResources, "extraResources"],
  [requestField.requiredResources, "requiredResources"],
]);

/** The field number of `Resources.items`. */
export const itemsNumber = 1;

/**
 * Yields every required object. The requirements are sorted by name, because Crossplane sends maps in
 * random order, and the reported refusal must be deterministic.
 * @throws FunctionError wire-malformed
 */
export function* requiredObjectsIn(
  bytes: Uint8Array,
): Generator<ReceivedObject> {
  const entries: { field: string; key: string; resources: Part }[] = [];
  const reader = new WireReader(bytes);
  while (reader.next()) {
    const field = REQUIRED_FIELDS.get(reader.fieldNumber);
    if (field === undefined || reader.wireType !== wireType.bytes) continue;
    const { key, values } = readMapEntry(bytes, reader.value(), decodeText);
    entries.push({ field, key, resources: { bytes, pieces: values } });
  }
  entries.sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key));

  const headers = new HeaderReader();
  for (const { field, key, resources } of entries)
    for (const item of itemsOf(resources)) {
      const { kind, name, namespace } = headers.read(item);
      yield { field, key, kind, name, namespace, labels: () => labelsOf(item) };
    }
}

/** Yields each `Resource` of a `Resources` message. */
export function* itemsOf({ bytes, pieces }: Part): Generator<Part> {
  for (const piece of pieces)
    for (const item of bytesValues(bytes, piece, itemsNumber))
      yield { bytes, pieces: [item] };
}

/** See {@link RequiredObject.labels}. */
function labelsOf(resource: Part): ReturnType<RequiredObject["labels"]> {
  const { bytes, pieces } = bodyOf(resource);
  const found = findValue(bytes, pieces, ["metadata", "labels"]);
  if (found.kind === "missing") return [];
  const labels = decodeValue(bytes, found.pieces, {
    subject: "the labels of a required resource",
    maxDepth: 1,
    maxValues: maxScannedFields,
  });
  return Object.entries(isJsonObject(labels) ? labels : {})
    .flatMap(([key, value]) =>
      typeof value === "string" ? [[key, value] as const] : [],
    )
    .sort(([a], [b]) => (a < b ? -1 : 1));
}
