/**
 * The text edits that switch one step. The old `input` is never written again: its key becomes
 * `config`, and its lines are indented, so its comments, anchors and scalars stay as they are.
 */
import type { JsonObject } from "@bufbuild/protobuf";
import { isMap, isSeq } from "yaml";

import { without } from "../../files/objects/fields.js";
import {
  type Edit,
  fieldOf,
  type FieldSpans,
  indentation,
  isFirstOfLine,
  lastField,
  lineEnd,
  quoteAt,
} from "../../files/yaml/text-edits.js";
import { writeYaml } from "../../files/yaml/write-yaml.js";
import type { ObjectSource } from "../../files/yaml/yaml.js";
import { escapeUnits } from "../../common/json-line.js";

/** The new values of a step's fields. */
export interface StepChange {
  readonly input: JsonObject;
  /** The step's own credentials, followed by the new ones. Absent if they do not change. */
  readonly credentials?: JsonObject[];
}

/** How the file writes the fields of a step. */
interface Style {
  readonly isFlow: boolean;
  /** A line break and the indentation of those fields. Empty if they share a line. */
  readonly newLine: string;
  /** One level of indentation. */
  readonly level: string;
}

/** YAML refuses these characters, or reads them as line breaks, but JSON does not escape them. */
const UNSAFE_IN_YAML = /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/gu;

/** The caller must parse the result, because an alias or a merge key can spread an edit. */
export function stepEdits(
  text: string,
  step: ObjectSource,
  functionName: string,
  { credentials, input }: StepChange,
): Edit[] {
  const last = lastField(step);
  const style = styleOf(text, step, last);
  const functionRef = { name: functionName };
  const call = fieldOf(step, "functionRef") ?? fieldOf(step, "function");
  const own = fieldOf(step, "input");
  const added = {
    ...(call === null && { functionRef }),
    ...(own === null && { input }),
  };
  return [
    ...(call === null
      ? []
      : [functionEdit(text, step, call, functionName, style)]),
    ...(credentials === undefined
      ? []
      : [credentialsEdit(text, step, credentials, style)]),
    ...(own === null ? [] : inputEdits(text, own, input, style)),
    ...(Object.keys(added).length === 0
      ? []
      : [insertAfter(text, last, added, style)]),
  ];
}

function styleOf(
  text: string,
  { map }: ObjectSource,
  field: FieldSpans,
): Style {
  const isFlow = map.flow === true;
  if (isFlow && !isFirstOfLine(text, field))
    return { isFlow, newLine: "", level: "" };
  const indent = indentation(text, field);
  const newLine = lineEnd(text, field.key.end).lineBreak + indent;
  const jsonLevel = /^\{\r?\n(?<level>[ \t]+)/u.exec(text)?.groups?.["level"];
  return { isFlow, newLine, level: isFlow ? (jsonLevel ?? "  ") : "  " };
}

function functionEdit(
  text: string,
  step: ObjectSource,
  call: FieldSpans,
  name: string,
  style: Style,
): Edit {
  const map: unknown = step.map.get("functionRef");
  const field = isMap(map)
    ? fieldOf({ ...step, map: map as ObjectSource["map"] }, "name")
    : null;
  const isPlain = writeYaml({ name }) === `name: ${name}\n`;
  if (field === null) {
    const fields = fieldsText({ functionRef: { name } }, style);
    return { start: call.key.start, end: valueEnd(text, call), text: fields };
  }
  const quote = quoteAt(text, field.value.start) || (isPlain ? "" : '"');
  return {
    start: field.value.start,
    end: valueEnd(text, field),
    text: quote + name + quote,
  };
}

/** A block list keeps its lines and comments. Any other value is written again. */
function credentialsEdit(
  text: string,
  step: ObjectSource,
  credentials: JsonObject[],
  style: Style,
): Edit {
  const own = fieldOf(step, "credentials");
  const fields = fieldsText({ credentials }, style);
  if (own === null) {
    // The end of the last field may be part of the edit of `input`.
    const { start } = (fieldOf(step, "input") ?? lastField(step)).key;
    const separator = (style.isFlow ? "," : "") + style.newLine;
    return { start, end: start, text: fields + separator };
  }
  const list: unknown = step.map.get("credentials");
  if (!isSeq(list) || list.flow === true)
    return { start: own.key.start, end: valueEnd(text, own), text: fields };
  const { at, lineBreak } = lineEnd(text, valueEnd(text, own));
  const newLine = lineBreak + indentation(text, { ...own, key: own.value });
  const itemStyle = { ...style, newLine: `${newLine}  ` };
  const items = credentials
    .slice(list.items.length)
    .map((item) => `${newLine}- ${fieldsText(item, itemStyle)}`);
  return { start: at, end: at, text: items.join("") };
}

function inputEdits(
  text: string,
  own: FieldSpans,
  input: JsonObject,
  style: Style,
): Edit[] {
  const { isFlow, level, newLine } = style;
  const { key } = own;
  const end = valueEnd(text, own);
  const inner = { ...style, newLine: newLine + level };
  if (!("config" in input))
    return isFlow
      ? [{ start: key.start, end, text: fieldsText({ input }, style) }]
      : [
          { start: key.end, end, text: ":" },
          insertAfter(text, own, input, inner),
        ];
  const fields = inner.newLine + fieldsText(without(input, "config"), inner);
  // A block scalar may end with lines of spaces, which must move too.
  const restEnd = isFlow ? end : own.value.end;
  const rest = text
    .slice(key.end, restEnd)
    .replaceAll(/\n(?=[^\r\n])/gu, `\n${level}`);
  const wrapped = isFlow
    ? `: {${fields},${inner.newLine}"config"${rest}${newLine}}`
    : `:${fields}${inner.newLine}config${rest}`;
  return [{ start: key.end, end: restEnd, text: wrapped }];
}

function insertAfter(
  text: string,
  field: FieldSpans,
  fields: JsonObject,
  style: Style,
): Edit {
  const added = style.newLine + fieldsText(fields, style);
  const { end } = field.value;
  if (style.isFlow) return { start: end, end, text: `,${added}` };
  const { at, lineBreak } = lineEnd(text, end);
  // The last line break belongs to a block scalar.
  return {
    start: at,
    end: at,
    text: at === text.length ? added + lineBreak : added,
  };
}

/** The range of a block or empty value includes the whitespace after it. */
function valueEnd(text: string, { key, value }: FieldSpans): number {
  return key.end + text.slice(key.end, value.end).trimEnd().length;
}

/** Formats fields without braces. The first line is not indented. */
function fieldsText(
  fields: JsonObject,
  { isFlow, level, newLine }: Style,
): string {
  if (!isFlow) {
    const yaml = writeYaml(fields, "given").slice(0, -1);
    const emptyLine = newLine.replace(/ +$/u, "");
    return yaml.replaceAll(/\n(?=(?<next>.?))/gu, (_, next) =>
      next === "" ? emptyLine : newLine,
    );
  }
  return Object.entries(fields)
    .map(([name, value]) => `"${name}": ${JSON.stringify(value, null, level)}`)
    .join(",\n")
    .replaceAll("\n", newLine)
    .replaceAll(UNSAFE_IN_YAML, escapeUnits);
}
