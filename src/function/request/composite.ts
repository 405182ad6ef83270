import {
  claimOf,
  formatFieldPath,
  isJsonObject,
  textOf,
  type CompositeResource,
  type FieldLookup,
  type JsonValue,
  type PathSegment,
} from "../../admission/index.js";
import { piecesOf, type WireRange } from "../protobuf/wire.js";
import { logXrOf, type ScannedRequest } from "./request.js";
import {
  decodeStruct,
  decodeValue,
  unreadableError,
} from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";

/** Maximum encoded size of an XR field that the runtime reads. Module sources are much smaller. */
export const maxFieldBytes = 64 * 1024;

/**
 * A lazy view of the observed composite resource (XR). An XR can be megabytes, so each lookup
 * decodes only the requested path.
 *
 * Every getter and `field` throw FunctionError wire-malformed, or input-unreadable for a value that
 * is too large, too deeply nested or not valid JSON.
 */
export function readComposite(request: ScannedRequest): CompositeResource {
  return new ObservedComposite(request);
}

/**
 * Whether a condition of the XR already contains a fatal result's message, so that returning it again
 * changes nothing. Never throws.
 */
export function reportsFailure(
  xr: CompositeResource,
  message: string,
): boolean {
  try {
    const found = xr.field(["status", "conditions"]);
    if (found.kind === "missing" || !Array.isArray(found.value)) return false;
    return found.value.some((condition: JsonValue) => {
      const text = isJsonObject(condition) ? condition["message"] : null;
      return typeof text === "string" && text.endsWith(message);
    });
  } catch {
    return false;
  }
}

class ObservedComposite implements CompositeResource {
  readonly #request: ScannedRequest;
  #resource: readonly WireRange[] | undefined;
  #namespace: string | undefined;
  #kind: string | undefined;
  #claim: CompositeResource["claim"] | undefined;

  constructor(request: ScannedRequest) {
    this.#request = request;
  }

  get exists(): boolean {
    return this.#pieces.length > 0;
  }

  get namespace(): string {
    return (this.#namespace ??= textOf(this.field(["metadata", "namespace"])));
  }

  get kind(): string {
    return (this.#kind ??= textOf(this.field(["kind"])));
  }

  get claim(): CompositeResource["claim"] {
    return (this.#claim ??= claimOf(this));
  }

  field(path: readonly PathSegment[]): FieldLookup {
    return lookUp(this.#request.bytes, this.#pieces, path);
  }

  get #pieces(): readonly WireRange[] {
    return (this.#resource ??= compositePieces(this.#request));
  }
}

const stateCompositeNumber = 1;
const resourceResourceNumber = 1;

/** The same depth limit as for the Input, because an XR field replaces part of the Input. */
const maxFieldDepth = 32;

/** Maximum number of values in an XR field; the same limit as for the Input. */
const maxFieldValues = 4_096;

/**
 * The byte ranges of the Struct `observed.composite.resource`. Repeated parent messages are merged.
 */
export function compositePieces({
  bytes,
  observed,
}: ScannedRequest): WireRange[] {
  const composite = piecesOf(
    bytes,
    observed,
    stateCompositeNumber,
    "observed.composite",
  );
  return piecesOf(
    bytes,
    composite,
    resourceResourceNumber,
    "observed.composite.resource",
  );
}

function lookUp(
  bytes: Uint8Array,
  resource: readonly WireRange[],
  path: readonly PathSegment[],
): FieldLookup {
  const rules = {
    subject: subjectOf(path),
    maxDepth: maxFieldDepth,
    maxValues: maxFieldValues,
  };
  if (path.length === 0) {
    checkFieldSize(resource, rules.subject);
    return { kind: "found", value: decodeStruct(bytes, resource, rules) };
  }
  const lookup = findValue(bytes, resource, path);
  if (lookup.kind === "missing") return lookup;
  checkFieldSize(lookup.pieces, rules.subject);
  const value: JsonValue = decodeValue(bytes, lookup.pieces, rules);
  return { kind: "found", value };
}

function checkFieldSize(pieces: readonly WireRange[], subject: string): void {
  const size = pieces.reduce((sum, { start, end }) => sum + end - start, 0);
  if (size <= maxFieldBytes) return;
  throw unreadableError(
    subject,
    `it has ${size} bytes, more than the limit of ${maxFieldBytes} bytes`,
  );
}

function subjectOf(path: readonly PathSegment[]): string {
  if (path.length === 0) return "the composite resource";
  return `${formatFieldPath(path)} from the composite resource`;
}

/** The XR's kind, or "" if it is unreadable. A step that does not need its XR must not fail for that. */
export function kindOrEmpty(xr: CompositeResource): string {
  try {
    return xr.kind;
  } catch {
    return "";
  }
}

/** The XR's name for the log. Undefined if there is no XR or it is unreadable. */
export function describeXr(xr: CompositeResource): string | undefined {
  try {
    const name = textOf(xr.field(["metadata", "name"]));
    return logXrOf(xr.kind, xr.namespace, name);
  } catch {
    // Safe to ignore: if the step needs these fields, the same error fails the request there.
    return undefined;
  }
}
