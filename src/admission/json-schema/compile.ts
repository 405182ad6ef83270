import { quoted } from "../../common/errors.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/formats/json.js";
import { nearestName } from "../nearest.js";
import type { ManifestPurpose } from "../manifest/manifest.js";
import { currentDraft, type Draft, draftOf } from "./draft.js";
import { fail } from "./failure.js";
import { type Compiler, schemaError, unexpectedValue } from "./keyword.js";
import { formats } from "./formats.js";
import { refusedKeywords, unpublishableKeywords } from "./keywords.js";
import { createSchemaNames } from "./names.js";
import { createPatterns, type Patterns } from "./pattern.js";
import type { Schema } from "./schema.js";

const currentUrl = "https://json-schema.org/draft/2020-12/schema";

/**
 * Limits the length of JSON pointers. Subschemas are keyed by pointer, so a long property name
 * would be stored once per descendant.
 */
const maxPointerChars = 1024;
const tooLong = `its JSON pointer is longer than ${String(maxPointerChars)} characters`;

/** The memory of a compiled schema's parts, measured on Node 20 and 24 and rounded up. */
const bytesPerSubschema = 200;
const bytesPerCheck = 1_000;

export interface CompiledSchema {
  readonly root: Schema;
  /** Whether the schema uses `unevaluatedItems` or `unevaluatedProperties`. */
  readonly tracksEvaluated: boolean;
  /** Whether the schema uses a supported `format`. */
  readonly hasFormats: boolean;
  readonly patterns: Pick<Patterns, "trimCaches">;
  /** An upper estimate of the memory that the schema keeps, besides its strings and `enum` values. */
  readonly memoryBytes: number;
}

/**
 * Compiles a JSON Schema. External documents and dynamic references are not supported. When
 * `purpose` is `run`, the schema follows the draft that it names. When it is `publish`, the schema
 * must use draft 2020-12 and only known keywords, because a misspelled keyword would silently check
 * nothing.
 * @throws AdmissionError input-invalid
 */
export function compileSchema(
  schema: JsonValue,
  purpose: ManifestPurpose,
): CompiledSchema {
  const draft = purpose === "publish" ? currentDraft : rootDraft(schema);
  const names = createSchemaNames();
  const schemas = new Map<string, Schema>();
  const unresolved: (() => void)[] = [];
  const patterns = createPatterns();
  let tracksEvaluated = false;
  let hasFormats = false;

  const compiler: Compiler = {
    schema(value, pointer) {
      const known = schemas.get(pointer);
      if (known !== undefined) return known;
      if (pointer.length > maxPointerChars) throw schemaError(pointer, tooLong);
      const compiled: Schema = { checks: [], formats: [] };
      schemas.set(pointer, compiled);
      if (isJsonObject(value)) {
        if (purpose === "publish") refuseUnpublishable(value, pointer);
        refuseOtherDraft(value, pointer, draft);
        if (!isLoneRef(value, draft)) names.add(value, pointer);
      }
      addChecks(compiled, value, pointer, compiler, draft);
      tracksEvaluated ||= usesUnevaluated(value);
      hasFormats ||= compiled.formats.length > 0;
      return compiled;
    },
    reference(ref, pointer) {
      let target: Schema = never;
      unresolved.push(() => {
        const found = names.find(ref, pointer);
        if (found === null) {
          throw unexpectedValue(
            { value: ref, pointer },
            'a reference within this schema, such as "#/$defs/name"',
          );
        }
        const named = schemas.get(found);
        if (named === undefined)
          throw schemaError(pointer, `there is no schema at ${quoted(ref)}`);
        target = named;
      });
      return () => target;
    },
    pattern(source, pointer) {
      const pattern = patterns.compile(source);
      if (pattern.kind === "error") throw schemaError(pointer, pattern.message);
      return pattern.value;
    },
  };

  const root = compiler.schema(schema, "");
  for (const resolve of unresolved) resolve();
  let memoryBytes = patterns.memoryBytes() + names.memoryBytes();
  for (const [pointer, { checks }] of schemas)
    memoryBytes +=
      bytesPerSubschema + 2 * pointer.length + bytesPerCheck * checks.length;
  return { root, tracksEvaluated, hasFormats, patterns, memoryBytes };
}

/** The `false` schema, which matches nothing. */
const never: Schema = {
  checks: [
    (_value, location) => fail(location, () => "no value is allowed here"),
  ],
  formats: [],
};

function addChecks(
  { checks, formats: ownFormats }: Schema,
  value: JsonValue,
  schemaPointer: string,
  compiler: Compiler,
  draft: Draft,
): void {
  if (value === true) return;
  if (value === false) {
    checks.push(...never.checks);
    return;
  }
  if (!isJsonObject(value))
    throw unexpectedValue({ value, pointer: schemaPointer }, "a schema");
  const siblings = knownKeywords(draft, value, schemaPointer);
  const lone = isLoneRef(value, draft);
  if (!lone) ownFormats.push(...formatOf(value));
  for (const [name, keyword] of draft.keywords) {
    const own = siblings[name];
    if (own === undefined) continue;
    const pointer = `${schemaPointer}/${name}`;
    const check = keyword({
      value: own,
      pointer,
      siblings,
      schemaPointer,
      compiler,
    });
    if (check !== null && (!lone || name === "$ref")) checks.push(check);
  }
}

/** Returns the schema's `format`, if it is a supported one. */
function formatOf({ format: name }: JsonObject): Schema["formats"] {
  const format = typeof name === "string" ? formats.get(name) : undefined;
  return typeof name === "string" && format !== undefined
    ? [[name, format]]
    : [];
}

/** Returns the schema's keywords that the draft defines. Others are annotations and are ignored. */
function knownKeywords(
  { keywords }: Draft,
  schema: JsonObject,
  pointer: string,
): JsonObject {
  const known = Object.entries(schema).filter(([name]) => {
    const advice = refusedKeywords.get(name);
    if (advice !== undefined)
      throw schemaError(pointer, notSupported(name, advice));
    return keywords.has(name);
  });
  return Object.fromEntries(known);
}

function rootDraft(schema: JsonValue): Draft {
  const named = isJsonObject(schema) ? schema["$schema"] : undefined;
  return named === undefined ? currentDraft : draftOf(named, "/$schema");
}

/** A subschema may repeat `$schema`, but must name the same draft. */
function refuseOtherDraft(
  { $schema: named }: JsonObject,
  schemaPointer: string,
  draft: Draft,
): void {
  if (named === undefined) return;
  const pointer = `${schemaPointer}/$schema`;
  if (draftOf(named, pointer) !== draft)
    throw schemaError(pointer, "expected the draft of the schema around it");
}

function isLoneRef(schema: JsonObject, { loneRef }: Draft): boolean {
  return loneRef && Object.hasOwn(schema, "$ref");
}

/** Refuses keywords that are tolerated when running a module, but not when publishing one. */
function refuseUnpublishable(schema: JsonObject, pointer: string): void {
  for (const [name, value] of Object.entries(schema)) {
    if (name === "$schema" || name === "$id") {
      if (pointer !== "")
        throw schemaError(pointer, `${name} is supported at the root only`);
      if (
        name === "$schema" &&
        value !== currentUrl &&
        value !== `${currentUrl}#`
      )
        throw unexpectedValue(
          { value, pointer: "/$schema" },
          quoted(currentUrl),
        );
      continue;
    }
    const advice = unpublishableKeywords.get(name);
    if (advice !== undefined)
      throw schemaError(pointer, notSupported(name, advice));
    if (!currentDraft.keywords.has(name))
      throw schemaError(pointer, unknownKeyword(name));
  }
}

function notSupported(name: string, advice: string): string {
  return `keyword ${quoted(name)} is not supported: ${advice}`;
}

function unknownKeyword(name: string): string {
  const known = [...currentDraft.keywords.keys()].filter(
    (each) => !unpublishableKeywords.has(each),
  );
  const nearest = nearestName(name, known);
  const hint = nearest === undefined ? "" : `, did you mean ${quoted(nearest)}`;
  return `unknown keyword ${quoted(name)}${hint}`;
}

function usesUnevaluated(value: JsonValue): boolean {
  return (
    isJsonObject(value) &&
    ["unevaluatedItems", "unevaluatedProperties"].some((name) =>
      Object.hasOwn(value, name),
    )
  );
}
