import {
  requireConfig,
  type AdmittedInput,
  type ConfigFrom,
  type FieldLookup,
  type JsonValue,
} from "../../admission/index.js";
import { compositePieces } from "./composite.js";
import { mapEntryChunks } from "../protobuf/map-entry.js";
import { configKey, configRules, readConfig, requestField } from "./request.js";
import type { ScannedRequest } from "./request.js";
import { decodeValue, structFieldsNumber } from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";
import { contentOf } from "../protobuf/value-content.js";
import {
  bytesField,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";

/** The configuration of a step's module, from the Input or from the XR. */
export interface StepConfig {
  /**
   * Decodes the configuration. Returns undefined if there is none.
   * @throws FunctionError input-unreadable, wire-malformed
   */
  read(): JsonValue | undefined;
  /** Returns the forwarded request with the configuration at `input.config`. */
  injectInto(bytes: Uint8Array): Uint8Array;
}

/**
 * Locates a step's configuration without decoding it: in the Input, or at the XR's `configFrom`
 * path.
 * @throws AdmissionError config-unset, config-invalid; FunctionError wire-malformed
 */
export function findConfig(
  request: ScannedRequest,
  { configFrom }: Pick<AdmittedInput, "configFrom">,
): StepConfig {
  if (configFrom === null)
    return { read: () => readConfig(request), injectInto: (bytes) => bytes };
  const { bytes } = request;
  const value = findInComposite(request, configFrom);
  const rules = configRules(
    `${configFrom.pathText} from the composite resource`,
  );
  return {
    read: () => decodeValue(bytes, value, rules),
    injectInto: (forwarded) => withConfig(forwarded, configEntry(bytes, value)),
  };
}

/** Returns the byte ranges of the Value at `configFrom`, which must be an object. */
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
  requireConfig(configFrom, placeholderFor(bytes, found.pieces));
  return found.pieces;
}

/**
 * A placeholder for each Value kind, so that the type can be validated without decoding the value.
 */
const PLACEHOLDERS = {
  null: null,
  number: 0,
  string: "",
  bool: false,
  struct: {},
  list: [],
} as const;

function placeholderFor(
  bytes: Uint8Array,
  value: readonly WireRange[],
): FieldLookup {
  return { kind: "found", value: PLACEHOLDERS[contentOf(bytes, value).kind] };
}

/** Encodes the Struct entry `config`, reusing the request's bytes for its value. */
function configEntry(
  bytes: Uint8Array,
  value: readonly WireRange[],
): Uint8Array {
  // Concatenating encoded messages merges them.
  const merged = value.map(({ start, end }) => bytes.subarray(start, end));
  return Buffer.concat(mapEntryChunks(structFieldsNumber, configKey, merged));
}

/**
 * Appends an entry to the request's Input, where it overrides earlier entries with the same key.
 * Appending a second `input` field would be simpler, but some guest decoders do not merge messages.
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
