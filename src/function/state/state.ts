/** Locates the resources of a desired or observed state, and the entries of a pipeline context. */
import { FunctionError } from "../error.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import type { Part } from "../protobuf/same-struct.js";
import { structFieldsNumber } from "../protobuf/struct.js";
import {
  piecesOf,
  tooManyOccurrences,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import type { ScannedRequest } from "../request/request.js";

/** Field numbers of State. */
export const stateField = { composite: 1, resources: 2 } as const;

/** A desired or observed state with only its resource names decoded. */
export interface State {
  readonly composite: Part;
  readonly resources: ReadonlyMap<string, StateResource>;
}

export interface StateResource extends Part {
  /**
   * The resource's whole map entry, including tag and key. Copying it is faster than encoding it
   * again.
   */
  readonly field: WireRange;
}

/** @param name a composition resource name; null = the composite resource */
export function resourceIn(
  { composite, resources }: State,
  name: string | null,
): Part | undefined {
  return name === null ? composite : resources.get(name);
}

/** The bytes of {@link StateResource.field}. */
export function entryBytesOf({ bytes, field }: StateResource): Uint8Array {
  return bytes.subarray(field.start, field.end);
}

/**
 * Locates the resources of a state. For duplicate names, the last entry wins without merging.
 * @param state the byte ranges of the State message
 * @throws FunctionError wire-malformed, also when there are more than `maxResources`
 */
export function readState(
  { bytes, pieces: state }: Part,
  maxResources = Infinity,
): State {
  const resources = new Map<string, StateResource>();
  let count = 0;
  for (const piece of state) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (
        reader.fieldNumber !== stateField.resources ||
        reader.wireType !== wireType.bytes
      )
        continue;
      if (++count > maxResources) {
        throw new FunctionError(
          "wire-malformed",
          `it has more than ${maxResources} desired resources`,
        );
      }
      const { key, values } = readMapEntry(bytes, reader.value());
      const field = { start: reader.start, end: reader.end };
      resources.set(key, { bytes, pieces: values, field });
    }
  }
  const composite = piecesOf(
    bytes,
    state,
    stateField.composite,
    "desired.composite",
  );
  return { composite: { bytes, pieces: composite }, resources };
}

const requestStates = new WeakMap<
  ScannedRequest,
  { observed?: State; desired?: State }
>();

/**
 * Reads a request's desired or observed state once, for both the restricted profile and the
 * response policy.
 * @throws FunctionError wire-malformed
 */
export function stateOf(
  request: ScannedRequest,
  name: "desired" | "observed",
): State {
  const states = requestStates.get(request) ?? {};
  requestStates.set(request, states);
  return (states[name] ??= readState({
    bytes: request.bytes,
    pieces: request[name],
  }));
}

/** Frees a request's states, which take up to ten times its size. The next use reads them again. */
export function forgetStates(request: ScannedRequest): void {
  requestStates.delete(request);
}

/** The entries of a pipeline context by key. Each is a Struct with only that key. */
export type ContextEntries = ReadonlyMap<string, Part>;

/** @throws FunctionError wire-malformed, also when there are more than `maxKeys` */
export function readContext(
  { bytes, pieces }: Part,
  maxKeys = Infinity,
): ContextEntries {
  const entries = new Map<string, Part>();
  let count = 0;
  for (const piece of pieces) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (reader.fieldNumber !== structFieldsNumber) continue;
      if (reader.wireType !== wireType.bytes) continue;
      if (++count > maxKeys)
        throw tooManyOccurrences("context.fields", maxKeys);
      const { key } = readMapEntry(bytes, reader.value());
      const { start, end } = reader;
      entries.set(key, { bytes, pieces: [{ start, end }] });
    }
  }
  return entries;
}
