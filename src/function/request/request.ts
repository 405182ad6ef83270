import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, printable } from "../../common/errors.js";
import { FunctionError } from "../error.js";
import {
  addPiece,
  bytesValues,
  decodeText,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import {
  decodeStruct,
  decodeValue,
  type StructRules,
} from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";

/** A RunFunctionRequest whose top-level fields are located but not decoded. */
export interface ScannedRequest {
  readonly bytes: Uint8Array;
  /** `meta.tag`, at most 64 KiB; "" if unset. */
  readonly tag: string;
  /** The byte range of each occurrence of `meta`, in order. */
  readonly meta: readonly WireRange[];
  /** The byte range of each occurrence of `observed`, in order. Decoders merge them. */
  readonly observed: readonly WireRange[];
  /** The byte range of each occurrence of `input`, in order. */
  readonly input: readonly WireRange[];
  /** The byte range of each occurrence of `desired`, in order. */
  readonly desired: readonly WireRange[];
  /** The byte range of each occurrence of `context`, in order. */
  readonly context: readonly WireRange[];
  /** The byte range of each `credentials` field, including its tag. */
  readonly credentials: readonly WireRange[];
}

/** Maximum number of `credentials` fields in a request. */
export const maxCredentialFields = 4_096;

/** Maximum size of `meta.tag`, which every response echoes. */
export const maxTagBytes = 64 * 1024;

/**
 * Locates the fields of a RunFunctionRequest that the host needs, without decoding state.
 * @throws FunctionError wire-malformed, also when a field occurs more often than its limit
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
    // Include every wire type: a conforming decoder skips a mistyped credential, but a lax one may
    // not.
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

/**
 * The first 128 characters of a request's tag, escaped. Every log line of the request includes
 * them.
 */
export function logTagOf({ tag }: ScannedRequest): string {
  return escaped(tag, 128);
}

/**
 * Formats a composite resource for the log: `XBucket/default/my-bucket`, or `XBucket/my-bucket` if
 * it is cluster-scoped. Undefined for an Operation, which has no composite resource.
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
 * Decodes the request's Input. `config` belongs to the module, so it is returned empty.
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
 * Decodes the Input's `config`, which {@link readInput} skips. Undefined if it is absent or null.
 * @throws FunctionError input-unreadable, wire-malformed
 */
export function readConfig(request: ScannedRequest): JsonValue | undefined {
  const { bytes, input } = request;
  const lookup = findValue(bytes, input, [configKey]);
  if (lookup.kind === "missing") return undefined;
  const rules = configRules("the Input's config");
  return decodeValue(bytes, lookup.pieces, rules) ?? undefined;
}

/** The limits for decoding a module's configuration. `subject` names it in error messages. */
export function configRules(subject: string): StructRules {
  return { subject, maxDepth: maxConfigDepth, maxValues: maxConfigValues };
}

/** The Input field that holds the module's configuration. */
export const configKey = "config";

/** Maximum nesting depth of the Input, excluding its config. */
const maxInputDepth = 32;

/** Maximum number of values in the Input, excluding its config. Unknown fields are included. */
const maxInputValues = 4_096;

/** The config has higher limits, because authors put whole Kubernetes manifests in it. */
const maxConfigDepth = 128;
const maxConfigValues = 100_000;

/** Field numbers of RunFunctionRequest. */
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

/** Maps a field number to the RunFunctionRequest message field that the host reads. */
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
    `meta.tag has ${size} bytes, more than the limit of ${maxTagBytes} bytes`,
  );
}
