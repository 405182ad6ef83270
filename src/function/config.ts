import {
  requireConfig,
  type AdmittedInput,
  type ConfigFrom,
  type FieldLookup,
  type JsonValue,
} from "../admission/index.js";
import { compositePieces } from "./composite.js";
import { mapEntryChunks } from "./protobuf/map-entry.js";
import { configKey, configRules, readConfig, requestField } from "./request.js";
import type { ScannedRequest } from "./request.js";
import { decodeValue, structFieldsNumber } from "./protobuf/struct.js";
import { findValue } from "./protobuf/struct-path.js";
import { contentOf } from "./protobuf/value-content.js";
import {
  bytesField,
  WireReader,
  wireType,
  type WireRange,
} from "./protobuf/wire.js";

/** The configuration of a step's module, whoever wrote it. */
export interface StepConfig {
  /**
   * Decodes it; undefined when there is none.
   * @throws FunctionError input-unreadable, wire-malformed
   */
  read(): JsonValue | undefined;
  /** The request, or what is left of it, with the configuration where the module looks for it. */
  placeIn(bytes: Uint8Array): Uint8Array;
}

/**
 * Finds a step's configuration: in its Input, or where `configFrom` says in the composite resource.
 * Nothing is decoded yet.
 * @throws AdmissionError config-unset, config-invalid; FunctionError wire-malformed
 */
export function findConfig(
  request: ScannedRequest,
  { configFrom }: Pick<AdmittedInput, "configFrom">,
): StepConfig {
  if (configFrom === null)
    return { read: () => readConfig(request), placeIn: (bytes) => bytes };
  const { bytes } = request;
  const value = findInComposite(request, configFrom);
  const rules = configRules(
    `${configFrom.pathText} from the composite resource`,
  );
  return {
    read: () => decodeValue(bytes, value, rules),
    placeIn: (forwarded) => withConfig(forwarded, configEntry(bytes, value)),
  };
}

/** The pieces of the Value, which is an object. */
function findInComposite(
  request: ScannedRequest,
  configFrom: ConfigFrom,
): readonly WireRange[] {
  const { bytes } = request;
  const composite = compositePieces(request);
  const found =
    composite.length === 0
      ? null
      : findValue(bytes, composite, configFrom.path);
  if (found?.kind !== "found") {
    requireConfig(configFrom, found);
    return [];
  }
  requireConfig(configFrom, outlineOf(bytes, found.pieces));
  return found.pieces;
}

/** What stands for a value of each kind where only its kind matters. */
const OUTLINES = {
  null: null,
  number: 0,
  string: "",
  bool: false,
  struct: {},
  list: [],
} as const;

function outlineOf(
  bytes: Uint8Array,
  value: readonly WireRange[],
): FieldLookup {
  return { kind: "found", value: OUTLINES[contentOf(bytes, value).kind] };
}

/** The field `config` of a Struct, its value in the caller's own bytes. */
function configEntry(
  bytes: Uint8Array,
  value: readonly WireRange[],
): Uint8Array {
  // Pieces of a message merge when they stand one after the other.
  const merged = value.map(({ start, end }) => bytes.subarray(start, end));
  return Buffer.concat(mapEntryChunks(structFieldsNumber, configKey, merged));
}

/**
 * The request with one more entry at the end of its Input; of two with one key the last counts. A
 * second `input` would do for decoders that merge, and some that guests are built with do not.
 */
function withConfig(bytes: Uint8Array, entry: Uint8Array): Uint8Array {
  const reader = new WireReader(bytes);
  let input = { start: 0, valueStart: 0, end: 0 };
  while (reader.next()) {
    if (reader.fieldNumber !== requestField.input) continue;
    if (reader.wireType !== wireType.bytes) continue;
    const { start, valueStart, end } = reader;
    input = { start, valueStart, end };
  }
  const struct = [bytes.subarray(input.valueStart, input.end), entry];
  return Buffer.concat([
    bytes.subarray(0, input.start),
    bytesField(requestField.input, Buffer.concat(struct)),
    bytes.subarray(input.end),
  ]);
}
