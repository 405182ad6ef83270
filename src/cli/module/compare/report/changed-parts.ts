/** Finds the parts in which two long strings differ. */
import { diffArrays } from "diff";

import { type Both, mapSides } from "../sides.js";

/** Offsets in each string. The end is exclusive. */
interface Range {
  readonly start: Both<number>;
  readonly end: Both<number>;
}

const CONTEXT_CHARS = 20;
/** Words first. If too many of them differ, then lines, whose breaks are escaped, and JSON members. */
const TOKENS = [/\w{1,32}|./gsu, /.{1,200}?(?:\\n|,|$)|.{1,200}/gsu];
/** A diff takes up to edits² + edits × tokens steps. Beyond these limits, the changes form one part. */
const MAX_EDITS = 500;
const MAX_STEPS = 10_000_000;

/** Returns an excerpt of both strings for each change. An ellipsis replaces the text around it. */
export function changedParts(texts: Both<string>): Both<string>[] {
  return changedRanges(texts).map(({ end, start }) =>
    mapSides(texts, (text, side) => {
      const from = Math.max(start[side] - CONTEXT_CHARS, 0);
      const to = end[side] + CONTEXT_CHARS;
      return `${from > 0 ? "…" : ""}${text.slice(from, to)}${to < text.length ? "…" : ""}`;
    }),
  );
}

function changedRanges(texts: Both<string>): Range[] {
  const whole = withoutCommonEnds(texts);
  for (const pattern of TOKENS) {
    const tokens = mapSides(
      texts,
      (text, side): string[] =>
        text.slice(whole.start[side], whole.end[side]).match(pattern) ?? [],
    );
    const ranges = diffTokens(tokens, whole.start);
    if (ranges !== null) return ranges;
  }
  return [whole];
}

function withoutCommonEnds(texts: Both<string>): Range {
  const { new: next, old } = texts;
  const shortest = Math.min(old.length, next.length);
  let prefix = 0;
  while (prefix < shortest && old[prefix] === next[prefix]) prefix += 1;
  let suffix = 0;
  while (
    prefix + suffix < shortest &&
    old.at(-1 - suffix) === next.at(-1 - suffix)
  )
    suffix += 1;
  return {
    start: { old: prefix, new: prefix },
    end: mapSides(texts, ({ length }) => length - suffix),
  };
}

/** Merges changes that are within each other's context. Returns null if the diff exceeds its limits. */
function diffTokens(
  tokens: Both<string[]>,
  offset: Both<number>,
): Range[] | null {
  const count = tokens.old.length + tokens.new.length;
  const maxEditLength = Math.min(MAX_EDITS, Math.ceil(MAX_STEPS / count));
  const changes = diffArrays(tokens.old, tokens.new, { maxEditLength });
  if (changes === undefined) return null;

  const ranges: Range[] = [];
  let start = offset;
  for (const { added, removed, value } of changes) {
    const { length } = value.join("");
    const end = {
      old: start.old + (added ? 0 : length),
      new: start.new + (removed ? 0 : length),
    };
    if (added || removed) {
      const last = ranges.at(-1);
      if (last !== undefined && start.old - last.end.old <= CONTEXT_CHARS)
        ranges[ranges.length - 1] = { start: last.start, end };
      else ranges.push({ start, end });
    }
    start = end;
  }
  return ranges;
}
