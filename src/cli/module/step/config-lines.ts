import type { JsonValue } from "../../../admission/index.js";
import { writeYaml } from "../../files/write-yaml.js";
import { jsonLine } from "../../common/json-line.js";
import type { ConfigField } from "./config-field.js";
import { commented, indented, linesOf } from "./text-lines.js";

/**
 * The block `config:` with a line for each field: those that are required have a value, the others are
 * comments to choose from.
 */
export function configLines(fields: readonly ConfigField[]): readonly string[] {
  if (fields.length === 0) return commented(["config: {}"]);
  const isNeeded = fields.some(({ isRequired }) => isRequired);
  const lines = ["config:", ...indented(2, fieldLines(fields, !isNeeded))];
  return isNeeded ? lines : commented(lines);
}

/** @param isInComment whether the block is one: then none of its lines needs to be one in it */
function fieldLines(
  fields: readonly ConfigField[],
  isInComment: boolean,
): readonly string[] {
  return fields.flatMap((field) => {
    const isLive = field.isRequired && !isInComment;
    const below = fieldLines(field.fields, !isLive);
    const opensBlock =
      field.fields.length > 0 &&
      (!isLive || field.fields.some(({ isRequired }) => isRequired));
    const start = opensBlock
      ? `${keyText(field.name)}:`
      : entryText(field.name, field.value);
    const lines = [`${start} # ${field.note}`, ...indented(2, below)];
    return isLive || isInComment ? lines : commented(lines);
  });
}

/** On one line, whatever the value is. */
function entryText(name: string, value: JsonValue): string {
  const [line = "", ...more] = linesOf(writeYaml({ [name]: value }));
  return more.length === 0 ? line : `${keyText(name)}: ${inline(value)}`;
}

function keyText(name: string): string {
  const [line = "", ...more] = linesOf(writeYaml({ [name]: 0 }));
  return more.length === 0 ? line.replace(/: 0$/u, "") : inline(name);
}

/** JSON is YAML, too. */
function inline(value: JsonValue): string {
  return jsonLine(value).trimEnd();
}
