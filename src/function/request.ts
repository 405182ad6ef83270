import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, printable } from "../common/errors.js";
import { FunctionError } from "./error.js";
import {
  addPiece,
  bytesValues,
  decodeText,
  WireReader,
  wireType,
  type WireRange,
} from "./protobuf/wire.js";
import {
  decodeStruct,
  decodeValue,
  type StructRules,
} from "./protobuf/struct.js";
import { findValue } from "./protobuf/struct-path.js";

/** A RunFunctionRequest of which only the outermost fields have been looked at. */
export interface ScannedRequest {
  readonly bytes: Uint8Array;
  /** `meta.tag`, of 64 KiB at most; "" when there is none. */
  readonly tag: string;
  /** Values of `meta`, in order. */
  readonly meta: readonly WireRange[];
  /** Values of `observed`, in order; a decoder merges them. */
  readonly observed: readonly WireRange[];
  /** Values of `input`, in order. */
  readonly input: readonly WireRange[];
  /** Values of `desired`, in order. */
  readonly desired: readonly WireRange[];
  /** Values of `context`, in order. */
  readonly context: readonly WireRange[];
  /** Whole fields, tag included, that carry `credentials`. */
  readonly credentials: readonly WireRange[];
}

/** Whole fields that carry a credential. */
export const maxCredentialFields = 4_096;

/** The caller's tag comes back in `meta` of every response. */
export const maxTagBytes = 64 * 1024;

/**
 * Finds the parts of a RunFunctionRequest that the host needs; state is not decoded.
 * @throws FunctionError wire-malformed, also when a field is there more often than anybody means
 */
export function scanRequest(bytes: Uint8Array): ScannedRequest {
  const found = {
    meta: [] as WireRange[],
    observed: [] as WireRange[],
    input: [] as WireRange[],
    desired: [] as WireRange[],
    context: [] as WireRange[],
  };
  const credentials: WireRange[] = [];
  const reader = new WireReader(bytes);
  while (reader.next()) {
    // A decoder skips a credential that is not of wire type bytes; a sloppy one may not.
    if (reader.fieldNumber === requestField.credentials) {
      const field = { start: reader.start, end: reader.end };
      addPiece(credentials, field, "credentials", maxCredentialFields);
    }
    if (reader.wireType !== wireType.bytes) continue;
    const name = messageAt(reader.fieldNumber);
    if (name !== undefined) addPiece(found[name], reader.value(), name);
  }
  const { meta, observed, input, desired, context } = found;
  const tag = readTag(bytes, meta);
  return { bytes, tag, meta, observed, input, desired, context, credentials };
}

/**
 * Whether `meta.capabilities` is set, as it is from Crossplane 2.2 on.
 * @throws FunctionError wire-malformed
 */
export function advertisesCapabilities({
  bytes,
  meta,
}: ScannedRequest): boolean {
  return meta.some((piece) => {
    const reader = new WireReader(bytes, piece);
    while (reader.next())
      if (reader.fieldNumber === metaCapabilitiesNumber) return true;
    return false;
  });
}

/** The first 128 characters of a request's tag, escaped: a log has them in every line. */
export function logTagOf({ tag }: ScannedRequest): string {
  return escaped(tag, 128);
}

/**
 * What the log calls a composite resource: `XBucket/default/my-bucket`, or `XBucket/my-bucket` when it is
 * cluster-wide; undefined for an Operation, which has none.
 */
export function logXrOf(
  kind: string,
  namespace: string,
  name: string,
): string | undefined {
  const parts = [kind, namespace, name].filter((part) => part !== "");
  return printable(parts.join("/"), 400) || undefined;
}

/**
 * Decodes the request's Input, all but what is in its `config`, which belongs to the module: that
 * comes out empty.
 * @throws FunctionError input-missing, input-unreadable, wire-malformed
 */
export function readInput(request: ScannedRequest): JsonObject {
  if (request.input.length === 0) {
    throw new FunctionError(
      "input-missing",
      "the step has no input: expected an Input of wasm.fn.crossplane.io/v1 naming a module",
    );
  }
  return decodeStruct(request.bytes, request.input, {
    subject: "the Input",
    maxDepth: maxInputDepth,
    maxValues: maxInputValues,
    opaqueKey: configKey,
  });
}

/**
 * Decodes what {@link readInput} leaves out: the Input's `config`; undefined when it is absent or
 * null.
 * @throws FunctionError input-unreadable, wire-malformed
 */
export function readConfig(request: ScannedRequest): JsonValue | undefined {
  const { bytes, input } = request;
  const lookup = findValue(bytes, input, [configKey]);
  if (lookup.kind === "missing") return undefined;
  const rules = configRules("the Input's config");
  return decodeValue(bytes, lookup.pieces, rules) ?? undefined;
}

/** How a module's configuration is decoded, which `subject` names. */
export function configRules(subject: string): StructRules {
  return { subject, maxDepth: maxConfigDepth, maxValues: maxConfigValues };
}

/** Where in its Input a module looks for its configuration. */
export const configKey = "config";

/** Objects and lists that a value of the Input may lie in, outside its config. */
const maxInputDepth = 32;

/** Values of the Input, outside its config: a field it does not know costs as much as any other. */
const maxInputValues = 4_096;

/** The same two for its config, where authors put whole manifests. */
const maxConfigDepth = 128;
const maxConfigValues = 100_000;

/** Numbers of the fields of RunFunctionRequest. */
export const requestField = {
  meta: 1,
  observed: 2,
  desired: 3,
  input: 4,
  context: 5,
  extraResources: 6,
  credentials: 7,
  requiredResources: 8,
  requiredSchemas: 9,
} as const;

const metaTagNumber = 1;
const metaCapabilitiesNumber = 2;

type MessageName = "meta" | "observed" | "desired" | "input" | "context";

/** The message fields of a RunFunctionRequest that the host reads, by their numbers. */
function messageAt(fieldNumber: number): MessageName | undefined {
  switch (fieldNumber) {
    case requestField.meta:
      return "meta";
    case requestField.observed:
      return "observed";
    case requestField.desired:
      return "desired";
    case requestField.input:
      return "input";
    case requestField.context:
      return "context";
    default:
      return undefined;
  }
}

function readTag(bytes: Uint8Array, meta: readonly WireRange[]): string {
  let tag: WireRange = { start: 0, end: 0 };
  for (const piece of meta) {
    for (const value of bytesValues(bytes, piece, metaTagNumber)) tag = value;
  }
  const size = tag.end - tag.start;
  if (size <= maxTagBytes) return decodeText(bytes, tag);
  throw new FunctionError(
    "wire-malformed",
    `meta.tag has ${size} bytes, more than the ${maxTagBytes} bytes it may have`,
  );
}
