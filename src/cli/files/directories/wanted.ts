/** What commands look for in a directory, and which files may hold it, according to their raw text. */
import { createReadStream, readFileSync } from "node:fs";

import { maxFileBytes, regularFileSize } from "../text.js";

export interface Wanted {
  /** For messages, such as `a Composition`. */
  readonly label: string;
  readonly extensions: readonly string[];
  /** Whether subdirectories are not read. */
  readonly isFlat?: boolean;
  /** If set, a directory's objects of other kinds are ignored. */
  readonly kind?: string;
  readonly mayHold: (file: string) => boolean | Promise<boolean>;
  /** Whether a file is unrelated, and too slow to parse. */
  readonly isBulk?: (file: string) => Promise<boolean>;
}

const YAML = [".yaml", ".yml"];

/** Markers of an Input, or of a pipeline into which a template could insert one. */
const INPUT_MARKERS =
  /wasm\.fn\.crossplane\.io\\?\/v\d|functionRef|\bkind\W{1,9}(?:Composition(?:Revision)?|(?:Cron|Watch)?Operation)\b/u;
/** Also a marker, except beside CRDs: providers define kinds named Input. */
const INPUT_KIND = /\bkind\W{1,9}Input\b/u;
const CRD_KIND = /\bkind\W{1,9}CustomResourceDefinition\b/u;
/** Any Input that `isWasmInput` accepts, even one without a valid version. */
const INPUT_GROUP = /wasm\.fn\.crossplane\.io/u;
/** A smaller file without CRDs is parsed anyway, so that the summary lists the kinds in it. */
const BULK_BYTES = 256 * 1024;
const MAX_SIGN_CHARS = 64;

const OBJECT_MARKERS = /\b(?:apiVersion|kind|metadata)["']?\s*:/u;
/** What a failed command saves instead of an export: an error message, a web page or a Git LFS pointer. */
const FAILED_EXPORT = /^\s*(?:<|(?:error|warning|(?:ba|z)?sh)\b|[a-z]\w* \w)/iu;
const EMPTY_OR_BINARY = /^\s*$|[^\P{Cc}\s\x80-\x9f]/u;
const TEMPLATE_ACTION = /^[ \t]*\{\{/mu;
const KIND_VALUE = /\bkind["']?\s*:\s*["']?(?<kind>\w*)/gu;
const REQUEST_OR_SCHEMA =
  /"observed"\s*:\s*\{\s*"(?:composite|resources)"|^\s*\{\s*"(?:openapi|\$schema)"/u;

export const INPUTS: Wanted = {
  label: "an Input",
  extensions: YAML,
  mayHold: async (file) => (await classifyForInput(file)) === "candidate",
  isBulk: async (file) => (await classifyForInput(file)) === "unrelated-bulk",
};

export const COMPOSITIONS: Wanted = {
  label: "a Composition",
  extensions: YAML,
  kind: "Composition",
  mayHold: byMarkers(/\bkind\W+Composition\b|compositeTypeRef|functionRef/u),
};

export const FUNCTIONS: Wanted = {
  label: "a Function",
  extensions: YAML,
  kind: "Function",
  mayHold: byMarkers(/\bkind\W+Function\b|pkg\.crossplane\.io/u),
};

export const XRDS: Wanted = {
  label: "an XRD",
  extensions: YAML,
  kind: "CompositeResourceDefinition",
  mayHold: byMarkers(/CompositeResourceDefinition/u),
};

export const CRDS: Wanted = {
  label: "a CRD or an XRD",
  extensions: YAML,
  mayHold: byText((text) =>
    /(?:Custom|Composite)ResourceDefinition/u.test(text),
  ),
};

export const SCHEMAS: Wanted = {
  label: "an OpenAPI document",
  extensions: [".json"],
  mayHold: byText(
    (text) => /\b(?:openapi|components)\b/u.test(text) || isFailedExport(text),
  ),
};

export const REQUESTS: Wanted = {
  label: "a request",
  extensions: [".json", ".jsonl"],
  // A request has no required field.
  mayHold: () => true,
};

export const OBJECTS: Wanted = {
  label: "a Kubernetes object",
  extensions: YAML,
  mayHold: byText(mayHoldObject),
};

/** The state of a cluster. As in `crossplane render`, a copy in a subdirectory must not replace an object. */
export const RESOURCES: Wanted = { ...OBJECTS, isFlat: true };

/** A truncated export may lack the XR's kind, so only a template is ruled out by its kinds. */
export function xrsOfKinds(kinds: readonly string[]): Wanted {
  // A kind that the template computes matches as "".
  const hasKind = (text: string): boolean =>
    [...text.matchAll(KIND_VALUE)].some(({ groups }) =>
      ["", ...kinds].includes(groups?.["kind"] ?? ""),
    );
  return {
    label: "an XR",
    extensions: YAML,
    mayHold: byText((text) =>
      TEMPLATE_ACTION.test(text) ? hasKind(text) : mayHoldObject(text),
    ),
  };
}

/** Requests and schemas have the markers of the manifests that they embed or describe. */
export function isRequestOrSchema(file: string): boolean {
  return REQUEST_OR_SCHEMA.test(searchableText(file) ?? "");
}

function mayHoldObject(text: string): boolean {
  return OBJECT_MARKERS.test(text) || isFailedExport(text);
}

function isFailedExport(text: string): boolean {
  return FAILED_EXPORT.test(text) || EMPTY_OR_BINARY.test(text);
}

function byMarkers(markers: RegExp): Wanted["mayHold"] {
  return byText((text) => markers.test(text) || FAILED_EXPORT.test(text));
}

function byText(mayHold: (text: string) => boolean): Wanted["mayHold"] {
  return (file) => {
    const text = searchableText(file);
    return text === null || mayHold(text);
  };
}

/** Returns the text without a byte order mark and UTF-16's NUL bytes, or null for a pipe or a large file. */
function searchableText(file: string): string | null {
  if ((regularFileSize(file) ?? Infinity) > maxFileBytes) return null;
  return readFileSync(file, "latin1")
    .replace(/^[\x80-\xff]+/u, "")
    .replaceAll("\0", "");
}

/** Searches a file of any size and encoding. Removing NUL bytes makes UTF-16 searchable. */
async function classifyForInput(
  file: string,
): Promise<"candidate" | "unrelated" | "unrelated-bulk"> {
  const size = regularFileSize(file);
  if (size === null) return "candidate";
  let hasCrd = false;
  let hasInputKind = false;
  let hasInputGroup = false;
  let text = "";
  const chunks =
    size > maxFileBytes
      ? createReadStream(file, "latin1")
      : [readFileSync(file, "latin1")];
  for await (const chunk of chunks) {
    text = text.slice(-MAX_SIGN_CHARS) + (chunk as string).replaceAll("\0", "");
    if (INPUT_MARKERS.test(text)) return "candidate";
    hasCrd ||= CRD_KIND.test(text);
    hasInputKind ||= INPUT_KIND.test(text);
    hasInputGroup ||= INPUT_GROUP.test(text);
  }
  if (hasInputKind && !hasCrd) return "candidate";
  const isBulk = hasCrd || size > BULK_BYTES;
  return isBulk && !hasInputGroup ? "unrelated-bulk" : "unrelated";
}
