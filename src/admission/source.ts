import { quoted } from "../common/errors.js";
import type { ModuleSource, Parsed, SourceParsers } from "../common/ports.js";
import { joinFieldPath } from "../util/formats/field-path.js";
import { AdmissionError } from "./error.js";
import {
  describeWithoutText,
  type Fields,
  invalid,
  invalidAt,
  namesIn,
  objectField,
  ownField,
  readFields,
  textField,
} from "./fields.js";
import type { JsonValue } from "../util/formats/json.js";

/** The operator's settings that constrain module sources. */
export interface SourceCeilings {
  /** Whether --module-dir is set, without which Path sources are refused. */
  readonly moduleDirSet: boolean;
  /** Whether --allow-unpinned-tags is set. */
  readonly allowUnpinnedTags: boolean;
}

/**
 * Where a source is specified: in the Input's `module`, or in the XR field that `module.from`
 * names.
 */
export type Author = "input" | "xr";

/** An OCI source whose structure is validated but whose strings are not yet parsed. */
export interface RawOciSource {
  readonly ref: string;
  readonly expectedDigest: string | null;
  readonly credentials: string | null;
}

/** An HTTP source whose structure is validated but whose strings are not yet parsed. */
export interface RawHttpSource {
  readonly url: string;
  readonly digest: string;
  readonly manifest: { readonly url: string; readonly digest: string } | null;
}

const EXPECTED_REF = "registry/repository[:tag]@sha256:<64 hex digits>";
/** The truncation limit for messages, longer than any valid reference. */
const MAX_SHOWN_CHARS = 1024;
/** Helm charts and an XRD's `default: ""` produce blank strings for unset fields. */
const BLANK = /^[\t-\r ]*$/u;
/**
 * A Kubernetes name, plus capitals and underscores, because Crossplane does not restrict the
 * format.
 */
const CREDENTIAL_NAME = /^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,251}[A-Za-z0-9])?$/u;

/**
 * Validates an OCI source's structure.
 * @throws AdmissionError field-unknown, input-invalid
 */
export function readRawOciSource(
  value: JsonValue | undefined,
  author: Author,
): RawOciSource {
  const at = pathOf("oci", author);
  const object = objectField(value, at, describeWithoutText) ?? {};
  // Only the Composition author may set the expected digest.
  if (author === "xr" && ownField(object, "expectedDigest") !== undefined) {
    throw new AdmissionError(
      "field-unknown",
      "unknown field expectedDigest, which is read from the Input only",
    );
  }
  const fields = readFields(object, at, {
    supported:
      author === "xr"
        ? ["ref", "credentials"]
        : ["ref", "expectedDigest", "credentials"],
  });
  return {
    ref: textField(fields.get("ref"), joinFieldPath(at, "ref")),
    expectedDigest: nonBlankText(fields, at, "expectedDigest"),
    credentials: nonBlankText(fields, at, "credentials"),
  };
}

/**
 * Validates an HTTP source's structure.
 * @throws AdmissionError field-unknown, input-invalid
 */
export function readRawHttpSource(
  value: JsonValue | undefined,
  author: Author,
): RawHttpSource {
  const at = pathOf("http", author);
  const object = objectField(value, at, describeWithoutText) ?? {};
  const fields = readFields(object, at, {
    supported: ["url", "digest", "manifestURL", "manifestDigest"],
  });
  return {
    url: textField(fields.get("url"), joinFieldPath(at, "url")),
    digest: textField(fields.get("digest"), joinFieldPath(at, "digest")),
    manifest: readRawManifest(fields, at),
  };
}

/**
 * Parses an OCI source. The reference needs a digest or an `expectedDigest`; a bare tag requires
 * --allow-unpinned-tags.
 * @throws AdmissionError input-invalid, source-refused
 */
export function ociSource(
  raw: RawOciSource,
  author: Author,
  ceilings: SourceCeilings,
  parsers: SourceParsers,
): ModuleSource {
  const at = pathOf("oci", author);
  const refPath = joinFieldPath(at, "ref");
  const expectedPath = joinFieldPath(at, "expectedDigest");
  const ref = unwrap(parsers.parseReference(raw.ref), refPath);
  const expectedDigest =
    raw.expectedDigest === null
      ? null
      : unwrap(parsers.parseDigest(raw.expectedDigest), expectedPath);

  const shown = quoted(ref.text, MAX_SHOWN_CHARS);
  if (ref.digest === null && ref.tag === null) {
    throw invalidAt(
      refPath,
      `${shown} has neither tag nor digest, expected ${EXPECTED_REF}`,
    );
  }
  const isPinned = ref.digest !== null || expectedDigest !== null;
  // An unpinned tag is mutable, so the operator must opt in.
  if (!isPinned && !ceilings.allowUnpinnedTags) {
    const remedy = author === "input" ? `set ${expectedPath}, or ` : "";
    throw new AdmissionError(
      "source-refused",
      `${refPath} is refused: ${shown} has a tag and no digest, which needs the runtime's --allow-unpinned-tags: ${remedy}pin it as ${EXPECTED_REF}`,
      { field: namesIn(refPath) },
    );
  }
  if (
    ref.digest !== null &&
    expectedDigest !== null &&
    expectedDigest !== ref.digest
  ) {
    throw invalidAt(
      expectedPath,
      `expected ${quoted(ref.digest)}, which ${refPath} is pinned to, got ${quoted(expectedDigest)}`,
    );
  }
  const credentials = readCredentials(raw, joinFieldPath(at, "credentials"));
  return { type: "OCI", ref, expectedDigest, credentials };
}

/**
 * Parses an HTTP source.
 * @throws AdmissionError input-invalid
 */
export function httpSource(
  raw: RawHttpSource,
  author: Author,
  parsers: SourceParsers,
): ModuleSource {
  const at = pathOf("http", author);
  const readUrl = (text: string, name: string) =>
    unwrap(parsers.parseHttpUrl(text), joinFieldPath(at, name));
  const readDigest = (text: string, name: string) =>
    unwrap(parsers.parseDigest(text), joinFieldPath(at, name));
  const { url, digest, manifest } = raw;
  return {
    type: "HTTP",
    url: readUrl(url, "url"),
    digest: readDigest(digest, "digest"),
    manifest: manifest && {
      url: readUrl(manifest.url, "manifestURL"),
      digest: readDigest(manifest.digest, "manifestDigest"),
    },
  };
}

function pathOf(field: "oci" | "http", author: Author): string {
  return author === "input" ? `module.${field}` : "";
}

function readRawManifest(
  fields: Fields,
  at: string,
): RawHttpSource["manifest"] {
  const url = nonBlankText(fields, at, "manifestURL");
  const digest = nonBlankText(fields, at, "manifestDigest");
  if (url !== null && digest !== null) return { url, digest };
  if (url === null && digest === null) return null;
  const [set, unset] =
    url === null
      ? ["manifestDigest", "manifestURL"]
      : ["manifestURL", "manifestDigest"];
  throw invalid(
    `${joinFieldPath(at, set)} is set but ${joinFieldPath(at, unset)} is not`,
    joinFieldPath(at, unset),
  );
}

function readCredentials(
  { credentials }: RawOciSource,
  path: string,
): string | null {
  if (credentials === null || CREDENTIAL_NAME.test(credentials))
    return credentials;
  throw invalidAt(
    path,
    `expected the name of a step credential (letters and digits, with "-", "_" or "." between them, at most 253), got an invalid name`,
  );
}

function optionalText(fields: Fields, at: string, name: string): string | null {
  const value = fields.get(name);
  return value === undefined ? null : textField(value, joinFieldPath(at, name));
}

/**
 * Reads an optional string, treating a blank one as unset. Use it only for fields whose absence
 * relaxes no restriction.
 * @throws AdmissionError input-invalid
 */
export function nonBlankText(
  fields: Fields,
  at: string,
  name: string,
): string | null {
  const value = fields.get(name);
  return typeof value === "string" && BLANK.test(value)
    ? null
    : optionalText(fields, at, name);
}

function unwrap<T>(result: Parsed<T>, path: string): T {
  if (result.kind === "ok") return result.value;
  throw invalidAt(path, result.message);
}
