import { inspect } from "node:util";

import { stdSerializers } from "pino";

import { escaped } from "../../common/errors.js";
import type { LogFields } from "../../common/ports.js";

export type LogLevel = "debug" | "info" | "warn" | "error";

/**
 * Formats a human-readable log entry, including its newline: `HH:MM:SS.mmm LEVEL message key=value
 * …`, in UTC.
 *
 * Strings are unquoted unless that would be ambiguous; other values are JSON. A value cannot forge
 * an entry: control characters are escaped, and only error stacks span lines, each indented behind
 * a `|`.
 */
export function readableEntry(
  atMs: number,
  level: LogLevel,
  message: string,
  fields: LogFields,
): string {
  const time = new Date(atMs).toISOString().slice(11, 23);
  let line = `${time} ${level.toUpperCase().padEnd(5)} ${escapeControls(message)}`;
  let below = "";
  for (const [key, value] of Object.entries(fields)) {
    if (!(value instanceof Error)) {
      line += fieldText(key, value);
      continue;
    }
    const { stack, ...rest } = serializedError(value);
    for (const [name, part] of Object.entries(rest))
      line += fieldText(`${key}.${name}`, part);
    if (typeof stack === "string" && stack !== "") below += indented(stack);
  }
  return `${line}\n${below}`;
}

/**
 * Serializes an error as in the JSON log, with its own properties and the messages and stacks of
 * its causes.
 */
function serializedError(error: Error): Readonly<Record<string, unknown>> {
  return { ...stdSerializers.err(error) };
}

/** Returns "" for a value that JSON would omit. */
function fieldText(key: string, value: unknown): string {
  const text = valueText(value);
  if (text === undefined) return "";
  return ` ${/^[\w.-]+$/.test(key) ? key : quoted(key)}=${text}`;
}

function valueText(value: unknown): string | undefined {
  if (typeof value === "string") return plainOrQuoted(value);
  const json = jsonOf(value);
  return json === undefined ? undefined : escapeControls(json);
}

/** Returns undefined for undefined, a function or a symbol. */
function jsonOf(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    // The value is circular, too deeply nested or a bigint. Logging must never throw.
    return JSON.stringify(inspect(value));
  }
}

/** A string without whitespace, quotes, backslashes or invisible characters. */
const plain = /^[^\s"\\\p{C}]+$/u;

/** A string that could be mistaken for another JSON type. */
const literal = /^(?:-?\d[\d.eE+-]*|true|false|null|\[.*\]|\{.*\})$/;

function plainOrQuoted(text: string): string {
  return plain.test(text) && !literal.test(text) ? text : quoted(text);
}

function quoted(text: string): string {
  return escapeControls(JSON.stringify(text));
}

/** Escapes all invisible characters. JSON.stringify escapes only some of them. */
function escapeControls(text: string): string {
  return text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (character) =>
    escaped(character),
  );
}

function indented(stack: string): string {
  return stack
    .split("\n")
    .map((line) => `    | ${escapeControls(line.trim())}\n`)
    .join("");
}
