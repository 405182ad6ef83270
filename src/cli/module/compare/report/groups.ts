/** Groups the lines of many XRs, so that a shared change appears once and a rare one stays visible. */
import { listed } from "../../../../common/errors.js";
import { groupBy } from "../../../common/group-by.js";
import { type Line, RANKS } from "./lines.js";

interface XrLine extends Line {
  /** The XR, as `kind/namespace/name`. */
  readonly xr: string;
  /** The XR with its step, as the report names it. */
  readonly label: string;
}

/** More versions of one kind of line than this are values, not cases that a reader can tell apart. */
const MAX_VARIANTS = 10;
/** An ordinary change needs less room than a failure or a loss. */
const MAX_CHANGE_VARIANTS = 3;
/** A variant is rare if another has this many times its XRs. */
const RARITY = 10;

/** Returns the merged lines in the order of their ranks, and then from the rarest to the commonest. */
export function groupLines(lines: readonly XrLine[]): Line[] {
  const messageOf = (one: XrLine) => withoutXr(one.message ?? "", one);
  const patternOf = createPatterns(lines.map(messageOf));
  const kinds = groupBy(lines, (one) => {
    const topic = withoutXr(one.topic, one).replace(/\[\d+\]/gu, "[]");
    return `${one.rank} ${topic} ${patternOf(messageOf(one))}`;
  });
  return bySize([...kinds.values()].flatMap(splitKind))
    .flatMap(merge)
    .sort((a, b) => a.rank - b.rank);
}

/** Keeps one of the notes that differ only in their values. */
export function withoutSimilar(notes: readonly string[]): string[] {
  return [...groupBy(notes, createPatterns(notes)).values()].map(firstOf);
}

function firstOf(texts: readonly string[]): string {
  const [first = "", ...others] = new Set(texts);
  return others.length === 0
    ? first
    : `${first} (and ${others.length} similar)`;
}

/** The text is that of the first XR named. */
function merge(group: readonly XrLine[]): Line[] {
  const labels = [...groupBy(group, ({ xr }) => xr).values()].map(
    ([one]) => one?.label ?? "",
  );
  const count = labels.length === 1 ? "" : `${labels.length} XRs: `;
  const text = `${firstOf(group.map((one) => one.text))}    in ${count}${listed(labels, 3)}`;
  const subject = listed(
    group.map((one) => one.subject),
    3,
  );
  return group
    .slice(0, 1)
    .map(({ rank, topic }) => ({ rank, topic, subject, text }));
}

/**
 * Returns a function that replaces the values in one of these messages with `*`. A word is a value
 * if few of the messages have it, and many differ only in such words.
 */
function createPatterns(
  messages: readonly string[],
): (message: string) => string {
  const distinct = [...new Set(messages)];
  const wordsOf = (text: string): string[] => text.match(/"[^"]*"|\S+/gu) ?? [];
  const uses = groupBy(
    distinct.flatMap((text) => [...new Set(wordsOf(text))]),
    (word) => word,
  );
  const mask = (word: string) =>
    (uses.get(word)?.length ?? 0) > MAX_VARIANTS ? word : "*";
  const patterns = new Map<string, string>();
  const similar = groupBy(distinct, (one) => wordsOf(one).map(mask).join(" "));
  for (const [pattern, texts] of similar)
    if (texts.length > MAX_VARIANTS && /\w/u.test(pattern))
      for (const text of texts) patterns.set(text, pattern);
  return (message) => patterns.get(message) ?? message;
}

/** Splits the lines of one kind into its common variants, and its rare ones. */
function splitKind(lines: XrLine[]): XrLine[][] {
  const variants = bySize(variantsOf(lines));
  const largest = xrCount(variants.at(-1) ?? []);
  const rare = variants.filter((one) => xrCount(one) * RARITY <= largest);
  const common = variants.slice(rare.length);
  const isChange = lines[0]?.rank === RANKS.change;
  const maxCommon = isChange ? MAX_CHANGE_VARIANTS : MAX_VARIANTS;
  // Of too many rare variants, only the rarest get their own lines.
  const excess = rare[MAX_VARIANTS];
  const rarest = rare.filter(
    (one) => !excess || xrCount(one) < xrCount(excess),
  );
  return [
    ...rarest,
    ...(excess ? [rare.slice(rarest.length).flat()] : []),
    ...(common.length > maxCommon ? [common.flat()] : common),
  ];
}

/** Groups by the most exact property that most XRs share with another. */
function variantsOf(lines: readonly XrLine[]): XrLine[][] {
  const by = (keyOf: (line: XrLine) => string) => [
    ...groupBy(lines, keyOf).values(),
  ];
  const exact = by(({ subject, text }) => `${subject} ${text}`);
  if (lines.length <= MAX_CHANGE_VARIANTS) return exact;
  const derived = by((one) => withoutXr(`${one.subject} ${one.text}`, one));
  const variants = derived.length < exact.length ? derived : exact;
  const unique = variants.filter((one) => xrCount(one) === 1).flat();
  return unique.length * 2 <= lines.length
    ? variants
    : by((one) => withoutXr(one.outcome ?? "", one));
}

/** Replaces the XR's name and namespace, from which many values are derived. */
function withoutXr(text: string, { xr }: XrLine): string {
  const [, ...names] = xr.split("/");
  // A short name also occurs by chance.
  return names
    .filter(({ length }) => length > 2)
    .reduceRight((rest, name) => rest.replaceAll(name, "*"), text);
}

function bySize(groups: readonly XrLine[][]): XrLine[][] {
  return groups
    .map((group) => ({ group, size: xrCount(group) }))
    .sort((a, b) => a.size - b.size)
    .map(({ group }) => group);
}

function xrCount(lines: readonly XrLine[]): number {
  return new Set(lines.map(({ xr }) => xr)).size;
}
