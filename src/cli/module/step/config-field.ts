import type { JsonObject, JsonValue } from "../../../admission/index.js";
import { printable } from "../../../common/errors.js";
import {
  createFlattener,
  type FlatSchema,
  type Flatten,
  hasFields,
  listIn,
  propertiesOf,
  requiredOf,
} from "./flat-schema.js";
import { sampleOf } from "./schema-sample.js";

/** Fields with longer names are omitted, because they would not fit on a line as YAML keys. */
const MAX_NAME_CHARS = 256;
/** Fields nested deeper than this are omitted. */
const MAX_LEVELS = 5;
const MAX_NOTE_CHARS = 300;
const MAX_CHOICES = 8;

/** A field of a module's config, as its schema describes it. */
export interface ConfigField {
  readonly name: string;
  readonly isRequired: boolean;
  /** The field's default, or else an example, or else a placeholder of its type. */
  readonly value: JsonValue;
  /** A one-line summary of the field's schema. It contains untrusted text from the publisher. */
  readonly note: string;
  /** The nested fields, if this is an object with declared properties. */
  readonly fields: readonly ConfigField[];
}

/** The fields of a module's config, in the schema's order. */
export function configFields(schema: JsonValue): readonly ConfigField[] {
  const flatten = createFlattener(schema);
  return fieldsOf(flatten(schema), MAX_LEVELS);

  function fieldsOf(object: FlatSchema, levels: number): ConfigField[] {
    if (levels === 0) return [];
    const required = new Set(requiredOf(object));
    return Object.entries(propertiesOf(object))
      .filter(([name]) => name.length <= MAX_NAME_CHARS)
      .map(([name, property]) => {
        const flat = flatten(property);
        const fields = fieldsOf(flat, levels - 1);
        const isRequired = required.has(name);
        const own = requiredValues(fields);
        const value =
          Object.keys(own).length > 0 ? own : sampleOf(flat, flatten);
        const note = noteOn(flat, isRequired, flatten);
        return { name, isRequired, value, note, fields };
      });
  }
}

/**
 * A minimal config that has only the required fields. It is best effort, and may not satisfy the
 * schema.
 */
export function requiredValues(fields: readonly ConfigField[]): JsonObject {
  return Object.fromEntries(
    fields
      .filter(({ isRequired }) => isRequired)
      .map(({ name, value }) => [name, value]),
  );
}

/** Summarizes a field's schema on one line, such as `string, required: whom it greets`. */
function noteOn(
  schema: FlatSchema,
  isRequired: boolean,
  flatten: Flatten,
): string {
  const { default: preset, description, title } = schema;
  const facts = [
    typeText(schema, flatten),
    ...(isRequired ? ["required"] : []),
    ...(preset === undefined ? [] : [`default ${JSON.stringify(preset)}`]),
  ];
  const summary = [description, title].find((text) => typeof text === "string");
  const suffix = summary === undefined ? "" : `: ${summary}`;
  // Collapse whitespace, because a line break in a description would end the YAML comment.
  return printable(
    (facts.join(", ") + suffix).replace(/\s+/gu, " "),
    MAX_NOTE_CHARS,
  );
}

function typeText(schema: FlatSchema, flatten: Flatten): string {
  const { anyOf, const: only, items, oneOf, type } = schema;
  const choices = listIn(schema["enum"]);
  if (only !== undefined) return `always ${JSON.stringify(only)}`;
  if (choices !== undefined) return choicesText(choices);
  if (type === "array") {
    const item =
      items === undefined ? ANYTHING : typeText(flatten(items), flatten);
    return item === ANYTHING ? type : `${type} of ${item}`;
  }
  if (typeof type === "string") return type;
  const either = listIn(type) ?? listIn(anyOf) ?? listIn(oneOf);
  if (either === undefined) return hasFields(schema) ? "object" : ANYTHING;
  const names = either.map((each) =>
    typeof each === "string" ? each : typeText(flatten(each), flatten),
  );
  return [...new Set(names)].join(" or ");
}

const ANYTHING = "anything";

function choicesText(choices: readonly JsonValue[]): string {
  const shown = choices
    .slice(0, MAX_CHOICES)
    .map((each) => JSON.stringify(each));
  return `one of ${shown.join(", ")}${choices.length > MAX_CHOICES ? ", …" : ""}`;
}
