/** Groups the lines of many XRs, so that a shared change appears once and a rare one stays visible. */
import { listed } from "../../../../common/errors.js";
import { groupBy } from "../../../common/group-by.js";
import type { Line } from "./lines.js";

interface XrLine extends Line {
  /** The XR, as `kind/namespace/name`. */
  readonly xr: string;
  /** The XR with its step, as the report names it. */
  readonly label: string;
}

/** More variants of one kind of line than this are values, not cases that a reader can tell apart. */
const MAX_VARIANTS = 10;
/** The limits to try, until the lines fit. */
const LIMITS = [MAX_VARIANTS, 7, 4, 1];
/** A variant is rare if another has this many times its XRs. */
const RARITY = 10;
/** What tells the lines of one kind apart, starting with the most important. */
const KEYS: readonly KeyOf[] = [
  ({ subject, topic }) => `${subject} ${topic}`,
  ({ outcome = "" }) => outcome,
  ({ text }) => text,
];

type KeyOf = (line: Line) => string;

/**
 * Returns the merged lines in the order of their ranks, and then from the rarest to the commonest.
 * @param maxLines lines of different kinds, and rare ones, are not merged to meet this
 */
export function groupLines(lines: readonly XrLine[], maxLines: number): Line[] {
  const messageOf = (one: XrLine) => withoutXr(one.message ?? "", one);
  let groups: XrLine[][] = [];
  for (const limit of LIMITS) {
    const patternOf = createPatterns(lines.map(messageOf), limit);
    const kinds = groupBy(lines, (one) => {
      const topic = withoutXr(one.topic, one).replace(/\[\d+\]/gu, "[]");
      return `${one.rank} ${topic} ${patternOf(messageOf(one))}`;
    });
    groups = [...kinds.values()].flatMap((kind) => split(kind, KEYS, limit));
    if (groups.length <= maxLines) break;
  }
  return bySize(groups)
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
 * Returns a function that replaces the values in one of these messages with `*`. A message's rarest
 * words are values if more than `limit` messages differ only in those.
 */
function createPatterns(
  messages: readonly string[],
  limit = MAX_VARIANTS,
): (message: string) => string {
  const distinct = [...new Set(messages)];
  const words = distinct.flatMap((text) => [...new Set(text.split(" "))]);
  const uses = groupBy(words, (word) => word);
  const usesOf = (word: string) => uses.get(word)?.length ?? 0;
  const similar = groupBy(distinct, (text) => {
    const own = text.split(" ");
    const fewest = own.reduce(
      (least, one) => Math.min(least, usesOf(one)),
      Infinity,
    );
    // As a last resort, a message may also have values of a second, commoner sort.
    const most = limit === 1 ? Math.max(fewest, MAX_VARIANTS) : fewest;
    return own.map((word) => (usesOf(word) > most ? word : "*")).join(" ");
  });
  const patterns = new Map<string, string>();
  for (const [pattern, texts] of similar)
    if (texts.length > limit && /\w/u.test(pattern))
      for (const text of texts) patterns.set(text, pattern);
  return (message) => patterns.get(message) ?? message;
}

/** Splits lines by each key in turn. Variants that are too many stay together, except the rarest. */
function split(
  lines: XrLine[],
  [keyOf, ...rest]: readonly KeyOf[],
  limit: number,
): XrLine[][] {
  if (keyOf === undefined) return [lines];
  const exact = groupBy(lines, keyOf);
  const derived = groupBy(lines, (one) => withoutXr(keyOf(one), one));
  const variants = bySize([
    ...(derived.size < exact.size ? derived : exact).values(),
  ]);
  const largest = xrCount(variants.at(-1) ?? []);
  const rare = variants.filter((one) => xrCount(one) * RARITY <= largest);
  const common = variants.slice(rare.length);
  const excess = xrCount(rare[MAX_VARIANTS] ?? lines);
  const rarest = rare.filter((one) => xrCount(one) < excess);
  // Several lines of one XR are separate changes, so they stay apart while there is room.
  const linesPerXr = limit === MAX_VARIANTS ? lines.length / xrCount(lines) : 1;
  return [
    ...rarest,
    ...(rarest.length < rare.length ? [rare.slice(rarest.length).flat()] : []),
    ...(common.length > limit * linesPerXr ? [common.flat()] : common),
  ].flatMap((group) => split(group, rest, limit));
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
