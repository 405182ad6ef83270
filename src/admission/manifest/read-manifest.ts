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
} from "../../util/json.js";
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
import { lineOf, required } from "./values.js";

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
  "snapshot",
  "config",
];
/** guestfn's name for ABI v2: its world has the same types. */
const CONTRACT = "wasm@1.0";
const MAX_DESCRIPTION_CHARS = 1024;
const MAX_NAME_CHARS = 128;
const MAX_VERSION_CHARS = 256;
const MAX_SOURCE_CHARS = 2048;

/**
 * Reads a module's manifest. No unknown field is let through, but for those at the top of an OCI
 * layer's JSON, which a newer tool may have written. To run a module, what its manifest says to
 * people may be anything: the digest that Compositions pin does not change any more.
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
    ...(purpose === "run" ? wordsOf(fields) : strictWordsOf(fields)),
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
    snapshot: readSnapshot(fields.get("snapshot")),
    configSchema: readConfigSchema(fields.get("config"), purpose),
  };
}

/** What a manifest says to people. */
type Words = Pick<ModuleManifest, "name" | "version" | "source">;

function strictWordsOf(fields: Fields): Words {
  checkDescription(fields.get("description"));
  return {
    name: optionalLine(fields, "name", MAX_NAME_CHARS),
    version: readVersion(fields, "version", parseVersion),
    source: optionalLine(fields, "source", MAX_SOURCE_CHARS),
  };
}

function wordsOf(fields: Fields): Words {
  const version = shownLine(fields, "version", MAX_VERSION_CHARS);
  const read = parseVersion(version ?? "");
  return {
    name: shownLine(fields, "name", MAX_NAME_CHARS),
    version: read.kind === "ok" ? read.value : version,
    source: shownLine(fields, "source", MAX_SOURCE_CHARS),
  };
}

/** Cut and escaped where it is not fit for a line; null when it is no text and no number. */
function shownLine(
  fields: Fields,
  name: string,
  maxChars: number,
): string | null {
  const value = fields.get(name) ?? "";
  if (typeof value === "object" || value === "") return null;
  return printable(String(value).replaceAll("\t", " "), maxChars);
}

/** It is for people and not kept: whatever lines it has, no message shows them. */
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

/** It decides, so that it has to be a version, whoever reads it. */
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

/** Tools that read YAML 1.1 make booleans of `on` and `off`. */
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
 * Reads which ABI a manifest declares: `abi`, or `contract` in one that was published for guestfn.
 * @throws AdmissionError input-invalid, for what this runtime cannot know it serves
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
