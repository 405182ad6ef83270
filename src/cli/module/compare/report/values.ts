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
  /^(?:true|false|null|\(none\)|[-+]?\d*(?:\.\d*)?(?:e[-+]?\d+)?)$|^[\s"[{]|\s$|[→\p{C}]/u;

export interface ValueTexts {
  /** Both whole values, or an excerpt of both for each changed part. */
  readonly pairs: readonly Both<string>[];
  /** Set if the pairs omit a change. */
  readonly notice?: string;
}

export function valueTexts(
  values: Both<JsonValue | undefined>,
  isInFull: boolean,
): ValueTexts {
  const { advice, maxChars, maxParts } = isInFull ? FULL : BRIEF;
  const shorten = (pair: Both<string>) =>
    mapSides(pair, (text) => printable(text, maxChars));
  const texts = mapSides(values, valueText);
  if (fits(texts, MAX_VALUE_CHARS) || texts.old === texts.new)
    return { pairs: [shorten(texts)] };

  // If only one string were quoted, each of its escapes would seem to be a change.
  const isQuoted = SIDES.some((side) => texts[side].startsWith('"'));
  const parts = changedParts(
    mapSides(values, (value, side) =>
      isQuoted && value !== undefined ? JSON.stringify(value) : texts[side],
    ),
  );
  const pairs = parts.slice(0, maxParts).map(shorten);
  const isComplete =
    parts.length <= maxParts && parts.every((one) => fits(one, maxChars));
  return isComplete
    ? { pairs }
    : { pairs, notice: `has more changes: ${advice}` };
}

function fits(texts: Both<string>, maxChars: number): boolean {
  return SIDES.every((side) => texts[side].length <= maxChars);
}

function valueText(value: JsonValue | undefined): string {
  if (value === undefined) return "(none)";
  return typeof value === "string" && !AMBIGUOUS.test(value)
    ? value
    : JSON.stringify(value);
}
