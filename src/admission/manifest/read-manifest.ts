import { type Feature, FEATURES, isFeature } from "../../common/denials.js";
import { printable } from "../../common/errors.js";
import type { Parsed } from "../../common/ports.js";
import { deepFreeze } from "../../util/deep-freeze.js";
import { AdmissionError } from "../error.js";
import {
  describe,
  type Fields,
  invalid,
  invalidAt,
  objectField,
  ownField,
  readFields,
} from "../fields.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/formats/json.js";
import { compileConfigSchema } from "./config-schema.js";
import { readDeclarations } from "./declarations.js";
import { readDocument } from "./document.js";
import type {
  ConfigSchema,
  ManifestPurpose,
  ModuleManifest,
} from "./manifest.js";
import { readRequirements } from "./requirements.js";
import { parseShortVersion, parseVersion } from "./semantic-version.js";
import { lineOf, listOf, required } from "./values.js";

const FIELDS = [
  "name",
  "version",
  "description",
  "abi",
  "contract",
  "source",
  "minRuntime",
  "requires",
  "composes",
  "fallbacks",
  "snapshot",
  "config",
];
/** guestfn's name for ABI v2. Its WIT world has the same types. */
export const CONTRACT = "wasm@1.0";
const MAX_DESCRIPTION_CHARS = 1024;
const MAX_NAME_CHARS = 128;
const MAX_VERSION_CHARS = 256;
const MAX_SOURCE_CHARS = 2048;
const MAX_FALLBACKS = 64;

/**
 * Parses and validates a module manifest. Unknown fields are refused, except at the top level of an
 * OCI layer, where a newer tool may have added them. When `purpose` is `run`, informational fields
 * may hold anything, because a manifest pinned by digest cannot be corrected.
 */
export function readModuleManifest(
  form: "file" | "layer",
  bytes: Uint8Array,
  purpose: ManifestPurpose = "run",
): Parsed<ModuleManifest> {
  try {
    const document = readDocument(form, bytes);
    if (!isJsonObject(document))
      throw invalidAt("", `expected an object, got ${describe(document)}`);
    const schema = ownField(document, "schema");
    if (typeof schema === "string" && schema.startsWith("codefly/"))
      throw invalid(
        "this is a signed module manifest's document, which authorizes a module's location: expected a module manifest; check this file with `manifest validate`",
      );
    const known = form === "file" ? document : onlyKnown(document);
    return { kind: "ok", value: deepFreeze(manifestOf(known, purpose)) };
  } catch (thrown) {
    if (!(thrown instanceof AdmissionError)) throw thrown;
    return { kind: "error", message: thrown.message };
  }
}

function manifestOf(
  document: JsonObject,
  purpose: ManifestPurpose,
): ModuleManifest {
  const fields = readFields(document, "", { supported: FIELDS });
  return {
    ...(purpose === "run" ? readMetadata(fields) : readStrictMetadata(fields)),
    abi: readAbi(fields),
    isForGuestfn: fields.has("contract"),
    minRuntime: readMinRuntime(fields, purpose),
    requires: readRequirements(fields.get("requires")),
    declares: readDeclarations(
      fields.get("composes"),
      ownField(
        objectField(fields.get("requires"), "requires") ?? {},
        "resources",
      ) ?? undefined,
      purpose,
    ),
    fallbacks: readFallbacks(fields.get("fallbacks"), purpose),
    snapshot: readSnapshot(fields.get("snapshot")),
    configSchema: readConfigSchema(fields.get("config"), purpose),
  };
}

/** The manifest's informational fields. */
type Metadata = Pick<ModuleManifest, "name" | "version" | "source">;

function readStrictMetadata(fields: Fields): Metadata {
  checkDescription(fields.get("description"));
  return {
    name: optionalLine(fields, "name", MAX_NAME_CHARS),
    version: readVersion(fields, "version", parseVersion),
    source: optionalLine(fields, "source", MAX_SOURCE_CHARS),
  };
}

function readMetadata(fields: Fields): Metadata {
  const version = printableLine(fields, "version", MAX_VERSION_CHARS);
  const read = parseVersion(version ?? "");
  return {
    name: printableLine(fields, "name", MAX_NAME_CHARS),
    version: read.kind === "ok" ? read.value : version,
    source: printableLine(fields, "source", MAX_SOURCE_CHARS),
  };
}

/**
 * Returns a scalar field, truncated and escaped to one line; null if it is empty, an object or a
 * list.
 */
function printableLine(
  fields: Fields,
  name: string,
  maxChars: number,
): string | null {
  const value = fields.get(name) ?? "";
  if (typeof value === "object" || value === "") return null;
  return printable(String(value).replaceAll("\t", " "), maxChars);
}

/** The description may have several lines, because it is not stored or shown in messages. */
function checkDescription(value: JsonValue | undefined): void {
  if (value === undefined) return;
  if (typeof value !== "string")
    throw invalidAt("description", `expected a string, got ${describe(value)}`);
  if (value.length > MAX_DESCRIPTION_CHARS) {
    throw invalid(
      `description is ${value.length} characters long, expected at most ${MAX_DESCRIPTION_CHARS}`,
    );
  }
}

function onlyKnown(document: JsonObject): JsonObject {
  return Object.fromEntries(
    FIELDS.map((name) => [name, ownField(document, name) ?? null]),
  );
}

function optionalLine(
  fields: Fields,
  name: string,
  maxChars: number,
): string | null {
  const value = fields.get(name);
  return value === undefined ? null : lineOf(value, name, maxChars);
}

/**
 * `minRuntime` affects admission, so it must be a valid version both when running and when
 * publishing.
 */
function readMinRuntime(
  fields: Fields,
  purpose: ManifestPurpose,
): string | null {
  const parse = purpose === "run" ? parseShortVersion : parseVersion;
  return readVersion(fields, "minRuntime", parse);
}

function readVersion(
  fields: Fields,
  name: string,
  parse: (text: string) => Parsed<string>,
): string | null {
  const text = optionalLine(fields, name, MAX_VERSION_CHARS);
  if (text === null) return null;
  const version = parse(text);
  if (version.kind === "error") throw invalidAt(name, version.message);
  return version.value;
}

/** The runtime ignores invalid entries, which a newer tool may have added. That fails closed. */
function readFallbacks(
  value: JsonValue | undefined,
  purpose: ManifestPurpose,
): readonly Feature[] {
  if (purpose === "run")
    return Array.isArray(value) ? value.filter(isFeature) : [];
  return listOf(value, "fallbacks", MAX_FALLBACKS).map((item, index) => {
    if (isFeature(item)) return item;
    throw invalidAt(
      `fallbacks[${index}]`,
      `expected one of ${FEATURES.join(", ")}, got ${describe(item)}`,
    );
  });
}

/**
 * Reads `snapshot`. Also accepts booleans, because YAML 1.1 tools convert `on` and `off` to
 * booleans.
 */
function readSnapshot(value: JsonValue | undefined): boolean {
  const word = typeof value === "string" ? value.toLowerCase() : value;
  if (word === undefined || word === "on" || word === true) return true;
  if (word === "off" || word === false) return false;
  throw invalidAt(
    "snapshot",
    `expected on or off, got ${describe(value ?? null)}`,
  );
}

function readConfigSchema(
  value: JsonValue | undefined,
  purpose: ManifestPurpose,
): ConfigSchema | null {
  const config = readFields(objectField(value, "config") ?? {}, "config", {
    supported: ["schema"],
  });
  const schema = config.get("schema");
  return schema === undefined ? null : compileConfigSchema(schema, purpose);
}

/**
 * Reads the ABI version that a manifest declares: `abi`, or `contract` in a guestfn manifest.
 * @throws AdmissionError input-invalid for a missing or unsupported version
 */
function readAbi(fields: Fields): 1 | 2 {
  const contract = fields.get("contract");
  if (contract === undefined) {
    const abi = required(fields.get("abi"), "", "abi");
    if (abi === 1 || abi === 2) return abi;
    throw invalidAt("abi", `expected 1 or 2, got ${describe(abi)}`);
  }
  if (fields.has("abi"))
    throw invalid("abi and contract are both set, expected one of them");
  if (contract === CONTRACT) return 2;
  throw invalidAt(
    "contract",
    `expected ${CONTRACT}, got ${describe(contract)}`,
  );
}
