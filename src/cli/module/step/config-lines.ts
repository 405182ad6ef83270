import type { JsonValue } from "../../../admission/index.js";
import { writeYaml } from "../../files/yaml/write-yaml.js";
import { jsonLine } from "../../common/json-line.js";
import type { ConfigField } from "./config-field.js";
import { commented, indented, linesOf } from "./text-lines.js";

/** The YAML block `config:`, with one line per field. Optional fields are commented out. */
export function configLines(fields: readonly ConfigField[]): readonly string[] {
  if (fields.length === 0) return commented(["config: {}"]);
  const isNeeded = fields.some(({ isRequired }) => isRequired);
  const lines = ["config:", ...indented(2, fieldLines(fields, !isNeeded))];
  return isNeeded ? lines : commented(lines);
}

/**
 * @param isInComment true if the enclosing block is commented out, so its lines need no `#` of
 * their own
 */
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

/** Formats a key and any value on a single line. */
function entryText(name: string, value: JsonValue): string {
  const [line = "", ...more] = linesOf(writeYaml({ [name]: value }));
  return more.length === 0 ? line : `${keyText(name)}: ${inline(value)}`;
}

function keyText(name: string): string {
  const [line = "", ...more] = linesOf(writeYaml({ [name]: 0 }));
  return more.length === 0 ? line.replace(/: 0$/u, "") : inline(name);
}

/** Single-line JSON, which is also valid YAML. */
function inline(value: JsonValue): string {
  return jsonLine(value).trimEnd();
}
