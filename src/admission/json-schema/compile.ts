import { quoted } from "../../common/errors.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/json.js";
import { nearestName } from "../nearest.js";
import type { ManifestPurpose } from "../manifest/manifest.js";
import { currentDraft, type Draft, draftOf } from "./draft.js";
import { fail } from "./failure.js";
import { type Compiler, refused, unexpected } from "./keyword.js";
import { formats } from "./formats.js";
import { refusedKeywords, unpublishedKeywords } from "./keywords.js";
import { createSchemaNames } from "./names.js";
import { createPatterns } from "./pattern.js";
import type { Schema } from "./schema.js";

const currentUrl = "https://json-schema.org/draft/2020-12/schema";

/** Every schema is known by its pointer, so one long name would be kept many times. */
const maxPointerChars = 1024;
const tooLong = `its JSON pointer is longer than ${String(maxPointerChars)} characters`;

/** A schema as a whole. */
export interface CompiledSchema {
  readonly root: Schema;
  /** Whether a keyword asks what the others have judged. */
  readonly tracks: boolean;
  /** Whether it has a `format` that is looked at. */
  readonly hasFormats: boolean;
}

/**
 * Compiles a JSON Schema without what a module's config has no use for: other documents and dynamic
 * references. To run a module, it is read as the draft that it names has it. To publish one, it has
 * to be of draft 2020-12 and without unknown keywords: a misspelt one would silently check nothing.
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
  let tracks = false;
  let hasFormats = false;

  const compiler: Compiler = {
    schema(value, pointer) {
      const known = schemas.get(pointer);
      if (known !== undefined) return known;
      if (pointer.length > maxPointerChars) throw refused(pointer, tooLong);
      const compiled: Schema = { checks: [], formats: [] };
      schemas.set(pointer, compiled);
      if (isJsonObject(value)) {
        if (purpose === "publish") refuseUnpublished(value, pointer);
        refuseOtherDraft(value, pointer, draft);
        if (!isLoneRef(value, draft)) names.add(value, pointer);
      }
      addChecks(compiled, value, pointer, compiler, draft);
      tracks ||= tracksEvaluated(value);
      hasFormats ||= compiled.formats.length > 0;
      return compiled;
    },
    reference(ref, pointer) {
      let target: Schema = never;
      unresolved.push(() => {
        const found = names.find(ref, pointer);
        if (found === null) {
          throw unexpected(
            { value: ref, pointer },
            'a place in this schema, such as "#/$defs/name"',
          );
        }
        const named = schemas.get(found);
        if (named === undefined)
          throw refused(pointer, `there is no schema at ${quoted(ref)}`);
        target = named;
      });
      return () => target;
    },
    pattern(source, pointer) {
      const pattern = patterns.compile(source);
      if (pattern.kind === "error") throw refused(pointer, pattern.message);
      return pattern.value;
    },
  };

  const root = compiler.schema(schema, "");
  for (const resolve of unresolved) resolve();
  return { root, tracks, hasFormats };
}

/** `false` as a schema. */
const never: Schema = {
  checks: [(_value, place) => fail(place, () => "no value is allowed here")],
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
    throw unexpected({ value, pointer: schemaPointer }, "a schema");
  const siblings = knownTo(draft, value, schemaPointer);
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

/** The `format` of a schema, when it is one that is looked at. */
function formatOf({ format: name }: JsonObject): Schema["formats"] {
  const format = typeof name === "string" ? formats.get(name) : undefined;
  return typeof name === "string" && format !== undefined
    ? [[name, format]]
    : [];
}

/** The keywords of a schema; what a draft does not know is there for people and other programs. */
function knownTo(
  { keywords }: Draft,
  schema: JsonObject,
  pointer: string,
): JsonObject {
  const known = Object.entries(schema).filter(([name]) => {
    const advice = refusedKeywords.get(name);
    if (advice !== undefined)
      throw refused(pointer, notSupported(name, advice));
    return keywords.has(name);
  });
  return Object.fromEntries(known);
}

function rootDraft(schema: JsonValue): Draft {
  const named = isJsonObject(schema) ? schema["$schema"] : undefined;
  return named === undefined ? currentDraft : draftOf(named, "/$schema");
}

/** A schema within another one may say again what it is written in. */
function refuseOtherDraft(
  { $schema: named }: JsonObject,
  schemaPointer: string,
  draft: Draft,
): void {
  if (named === undefined) return;
  const pointer = `${schemaPointer}/$schema`;
  if (draftOf(named, pointer) !== draft)
    throw refused(pointer, "expected the draft of the schema around it");
}

function isLoneRef(schema: JsonObject, { loneRef }: Draft): boolean {
  return loneRef && Object.hasOwn(schema, "$ref");
}

/** What a module runs with, but is not published with. */
function refuseUnpublished(schema: JsonObject, pointer: string): void {
  for (const [name, value] of Object.entries(schema)) {
    if (name === "$schema" || name === "$id") {
      if (pointer !== "")
        throw refused(pointer, `${name} is supported at the root only`);
      if (
        name === "$schema" &&
        value !== currentUrl &&
        value !== `${currentUrl}#`
      )
        throw unexpected({ value, pointer: "/$schema" }, quoted(currentUrl));
      continue;
    }
    const advice = unpublishedKeywords.get(name);
    if (advice !== undefined)
      throw refused(pointer, notSupported(name, advice));
    if (!currentDraft.keywords.has(name)) throw refused(pointer, unknown(name));
  }
}

function notSupported(name: string, advice: string): string {
  return `keyword ${quoted(name)} is not supported: ${advice}`;
}

function unknown(name: string): string {
  const known = [...currentDraft.keywords.keys()].filter(
    (each) => !unpublishedKeywords.has(each),
  );
  const nearest = nearestName(name, known);
  const hint = nearest === undefined ? "" : `, did you mean ${quoted(nearest)}`;
  return `unknown keyword ${quoted(name)}${hint}`;
}

function tracksEvaluated(value: JsonValue): boolean {
  return (
    isJsonObject(value) &&
    ["unevaluatedItems", "unevaluatedProperties"].some((name) =>
      Object.hasOwn(value, name),
    )
  );
}
