/**
 * Identifies the XR and step of a request. This runs on the event loop, so it decodes as little as
 * possible.
 */
import { hash } from "node:crypto";

import type { Engine } from "../../engine/index.js";
import { compositePieces } from "../request/composite.js";
import { type AdmittedStep, stepId } from "../request/input-cache.js";
import { entryKeyNumber, entryValueNumber } from "../protobuf/map-entry.js";
import { structFieldsNumber } from "../protobuf/struct.js";
import { contentOf, type ValueContent } from "../protobuf/value-content.js";
import {
  bytesField,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import {
  logXrOf,
  requestField,
  type ScannedRequest,
} from "../request/request.js";
import type { RequestHeader } from "./format.js";

export type RequestIdentity = Pick<RequestHeader, "generation" | "resource"> & {
  readonly step: string;
};

const stateResourcesNumber = 2;
const NO_VALUE: ValueContent = { kind: "null", scalar: { start: 0, end: 0 } };
const COMPOSITE_FIELDS = ["kind", "metadata"];
const METADATA_FIELDS = ["namespace", "name", "generation"];
const inputHashes = new WeakMap<AdmittedStep, Promise<string>>();

/**
 * A short hash of the Input that does not depend on map order. A request has no step name, so a
 * step's id is this hash, plus the number of resources that earlier steps desire.
 */
export function hashInput(
  step: AdmittedStep,
  { bytes, input }: ScannedRequest,
  engine: Pick<Engine, "hashRequest">,
): Promise<string> {
  const known = inputHashes.get(step);
  if (known !== undefined) return known;
  const pieces = input.map(({ start, end }) => bytes.subarray(start, end));
  const hashed = engine
    .hashRequest(bytesField(requestField.input, Buffer.concat(pieces)), "")
    .then((hashes) =>
      hash("sha256", hashes?.input ?? stepId(step.input)).slice(0, 8),
    );
  inputHashes.set(step, hashed);
  return hashed;
}

/**
 * A request has no step name, so a step is identified by its Input and by the number of desired
 * resources from earlier steps. That number is stable only within one XR generation, because
 * Crossplane lists the resources in the XR's spec.
 * @throws FunctionError wire-malformed
 */
export function identify(
  request: ScannedRequest,
  inputHash: string,
): RequestIdentity {
  const { buffer, byteOffset, length } = request.bytes;
  const bytes = Buffer.from(buffer, byteOffset, length);
  const text = (value = NO_VALUE): string =>
    value.kind === "string"
      ? bytes.toString("utf8", value.scalar.start, value.scalar.end)
      : "";
  const [kind, metadata] = fieldsOf(
    bytes,
    compositePieces(request),
    COMPOSITE_FIELDS,
  );
  const [namespace, name, generation] = fieldsOf(
    bytes,
    metadata?.kind === "struct" ? metadata.pieces : [],
    METADATA_FIELDS,
  );
  const resource = logXrOf(text(kind), text(namespace), text(name)) ?? null;
  const number =
    generation?.kind === "number"
      ? bytes.readDoubleLE(generation.scalar.start)
      : NaN;
  return Number.isFinite(number)
    ? {
        resource,
        generation: number,
        step: `${inputHash}-${countDesired(request)}`,
      }
    : { resource, step: inputHash };
}

/**
 * Finds the values of the named Struct fields in one pass. For duplicate keys, the last entry wins.
 */
function fieldsOf(
  bytes: Buffer,
  struct: readonly WireRange[],
  names: readonly string[],
): (ValueContent | undefined)[] {
  const found = names.map((): ValueContent | undefined => undefined);
  for (const piece of struct) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (reader.fieldNumber !== structFieldsNumber) continue;
      if (reader.wireType !== wireType.bytes) continue;
      const entry = new WireReader(bytes, reader.value());
      let index = -1;
      let value: WireRange | undefined;
      while (entry.next()) {
        if (entry.wireType !== wireType.bytes) continue;
        if (entry.fieldNumber === entryValueNumber) value = entry.value();
        if (entry.fieldNumber === entryKeyNumber)
          index = indexOf(names, bytes, entry);
      }
      if (index >= 0 && value) found[index] = contentOf(bytes, [value]);
    }
  }
  return found;
}

/** The index of the ASCII name that equals the reader's current value; -1 = none. */
function indexOf(
  names: readonly string[],
  bytes: Buffer,
  { valueStart, valueEnd }: WireReader,
): number {
  return names.findIndex((name) => {
    if (valueEnd - valueStart !== name.length) return false;
    for (let at = 0; at < name.length; at += 1)
      if (bytes[valueStart + at] !== name.charCodeAt(at)) return false;
    return true;
  });
}

function countDesired({ bytes, desired }: ScannedRequest): number {
  let count = 0;
  for (const piece of desired) {
    const reader = new WireReader(bytes, piece);
    while (reader.next())
      if (reader.fieldNumber === stateResourcesNumber) count += 1;
  }
  return count;
}
