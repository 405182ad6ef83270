/** Formats a changed value for the human-readable reports. */
import type { JsonValue } from "@bufbuild/protobuf";

import { printable } from "../../../../common/errors.js";
import { changedParts } from "./changed-parts.js";
import { type Both, mapSides, SIDES } from "../sides.js";

/** Of longer values, only the changed parts are shown. */
const MAX_VALUE_CHARS = 100;
const BRIEF = { maxParts: 20, maxChars: 500, advice: "--only shows more" };
/** The limit keeps both sides within the line length of `escapeForTerminal`. */
const FULL = {
  maxParts: Infinity,
  maxChars: 20_000,
  advice: "--output json shows all",
};

/**
 * Strings that need quotes: they resemble another type, or have invisible characters or leading or
 * trailing whitespace.
 */
const AMBIGUOUS =
  /^(?:true|false|null|\(none\)|[-+\d.e]*)$|^[\s"[{]|\s$|[→\p{C}]/u;

/** Returns an `old → new` line for each changed part, and a last line if any change is omitted. */
export function valueLines(
  values: Both<JsonValue | undefined>,
  isInFull: boolean,
): string[] {
  const { advice, maxChars, maxParts } = isInFull ? FULL : BRIEF;
  const texts = mapSides(values, valueText);
  if (fits(texts, MAX_VALUE_CHARS) || texts.old === texts.new)
    return [lineOf(texts, maxChars)];

  // If only one string were quoted, each of its escapes would seem to be a change.
  const isQuoted = SIDES.some((side) => texts[side].startsWith('"'));
  const parts = changedParts(
    mapSides(values, (value, side) =>
      isQuoted && value !== undefined ? JSON.stringify(value) : texts[side],
    ),
  );
  const lines = parts.slice(0, maxParts).map((one) => lineOf(one, maxChars));
  const isComplete =
    parts.length <= maxParts && parts.every((one) => fits(one, maxChars));
  return isComplete ? lines : [...lines, `has more changes: ${advice}`];
}

function fits(texts: Both<string>, maxChars: number): boolean {
  return SIDES.every((side) => texts[side].length <= maxChars);
}

function lineOf(texts: Both<string>, maxChars: number): string {
  return `${printable(texts.old, maxChars)} → ${printable(texts.new, maxChars)}`;
}

function valueText(value: JsonValue | undefined): string {
  if (value === undefined) return "(none)";
  return typeof value === "string" && !AMBIGUOUS.test(value)
    ? value
    : JSON.stringify(value);
}
