/** Finds the keys of fields, and the words of messages, that vary by XR. */
import { groupBy } from "./group-by.js";
import { type Change, countXrs, isCommon } from "./changes.js";

/** A field's path or a message's words, with null for any index and `ANY` for any key or word. */
export type Pattern = readonly (string | null)[];

export const ANY = "*";

/** Rare keys vary by XR if there are more than this many, in more than a few XRs. */
const MAX_RARE_KEYS = 10;
const FEW_XRS = 3;
const MAX_WORDS = 50;
const MAX_SIMILAR_NOTES = 10;
/** Keys in camel case below these are a schema's fields, however few XRs change each. */
const SCHEMA_PARENTS: Pattern = ["spec", "forProvider", "initProvider"];

interface Item {
  readonly change: Change;
  readonly keys: Pattern;
}

/** Compares the paths key by key, from their root. */
export function findPatterns(changes: readonly Change[]): Map<Change, Pattern> {
  const patterns = new Map<Change, Pattern>();
  function visit(siblings: readonly Item[], parent: Pattern): void {
    const keyOf = ({ keys }: Item) => keys[parent.length] ?? null;
    for (const { change, keys } of siblings)
      if (keys.length === parent.length) patterns.set(change, parent);
    const deeper = siblings.filter(({ keys }) => keys.length > parent.length);
    const byKey = [
      ...groupBy(deeper, (one) => JSON.stringify(keyOf(one))).values(),
    ];
    const total = xrsOf(deeper);
    const rare = byKey.filter(
      (same) =>
        mayVary(keyOf(same[0]), parent) && !isCommon(xrsOf(same), total),
    );
    const varies = rare.length > MAX_RARE_KEYS && xrsOf(rare.flat()) > FEW_XRS;
    const varying = new Set(varies ? rare : []);
    for (const same of byKey)
      if (!varying.has(same)) visit(same, [...parent, keyOf(same[0])]);
    if (varies) visit(rare.flat(), [...parent, ANY]);
  }
  const items = changes.map((change) => ({ change, keys: keysOf(change) }));
  const roots = groupBy(items, ({ change }) =>
    change.type === "message" ? "" : change.part,
  );
  for (const root of roots.values()) visit(root, []);
  return patterns;
}

/** Keeps the first of many notes that differ only in their values. */
export function foldSimilar(notes: readonly string[]): string[] {
  const similar = groupBy(notes, (note) => wordsOf(note).join(" "));
  return [...similar.values()].flatMap((some) =>
    some.length <= MAX_SIMILAR_NOTES
      ? some
      : [`${some[0]} (and ${some.length - 1} similar)`],
  );
}

function keysOf(change: Change): Pattern {
  switch (change.type) {
    case "field":
      return change.path.map((key) => (typeof key === "string" ? key : null));
    case "resource":
      return [];
    case "message":
      return wordsOf(change.text);
  }
}

/** A quoted string, or a word with a digit, is a value. */
function wordsOf(message: string): string[] {
  return message
    .replace(/"[^"]*"/gu, ANY)
    .split(" ", MAX_WORDS)
    .map((word) => (/[\d*]/u.test(word) ? ANY : word));
}

function mayVary(key: string | null, parent: Pattern): boolean {
  if (key === null) return false;
  return !(
    SCHEMA_PARENTS.includes(parent.at(-1) ?? null) &&
    /^[a-z][A-Za-z\d]*$/u.test(key)
  );
}

function xrsOf(items: readonly Item[]): number {
  return countXrs(items.map(({ change }) => change));
}
