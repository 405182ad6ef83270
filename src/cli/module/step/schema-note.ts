import type { JsonValue } from "../../../admission/index.js";
import { printable } from "../../../common/errors.js";
import {
  type FlatSchema,
  type Flatten,
  hasFields,
  listIn,
} from "./flat-schema.js";

const MAX_CHARS = 300;
const MAX_CHOICES = 8;

/** Summarizes a field's schema on one line, such as `string, required: whom it greets`. */
export function noteOn(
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
    MAX_CHARS,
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
