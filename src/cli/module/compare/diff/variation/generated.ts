/** Compares a value that varies on both sides, such as a password or a text with a timestamp. */
import { isUtf8 } from "node:buffer";

import { type Both, mapSides, SIDES } from "../../sides.js";
import {
  commonItems,
  countExclusive,
  countLacking,
  countOutOfRange,
  isSuspicious,
  largest,
} from "./evidence.js";
import {
  allValues,
  areEqual,
  mapValues,
  type Observations,
  valuesOf,
  varyingSides,
} from "./observations.js";
import { findTimestamps, hasOneOffset } from "./timestamps.js";

type GeneratedResult =
  /** Only timestamps vary, with the same offset from their calls. */
  | { readonly kind: "time" }
  /** No test tells the two sides apart. */
  | { readonly kind: "generated" }
  | ({ readonly kind: "different"; readonly isRandom: boolean } & Evidence);

interface Evidence {
  /** The property that was tested, such as `length`. */
  readonly property: string;
  readonly outliers: number;
}

type Texts = Both<readonly string[]>;

const WORD = /[\p{L}\p{N}]+/gu;
const WORD_OR_SEPARATOR = /[\p{L}\p{N}]+|[^\p{L}\p{N}]+/gu;
const NUMBER = /\d+(?:\.\d+)?/gu;
const ELAPSED_TIME = /\b\d+(?:\.\d+)?[nµm]s\b|\b\d+\.\d+s\b|m=\+[\d.]+/gu;
const CHARACTER_CLASSES = [/\d/gu, /[a-z]/gu, /[A-Z]/gu, /[^\da-zA-Z]/gu];
/** How many characters at each end of a text are compared by position. */
const MAX_POSITIONS = 512;

export function compareGenerated(
  values: Observations<unknown>,
): GeneratedResult {
  const types = countExclusive(valuesOf(mapValues(values, typeTraits)));
  // A value that is only rarely empty or of another type matters too.
  if (types > 0)
    return {
      kind: "different",
      property: "type, or in being empty",
      outliers: types,
      isRandom: true,
    };
  const { masked, offsets, precision } = findTimestamps(textsOf(values));
  const evidence: Evidence[] = [
    {
      property: "offset from the time of the call",
      outliers: largest(offsets.map(countOutOfRange)),
    },
    {
      property: "precision",
      outliers: countExclusive(mapTexts(precision, (one) => [one])),
    },
    ...textEvidence(withoutElapsedTimes(valuesOf(masked))),
  ];
  const strongest = evidence.reduce((a, b) =>
    b.outliers > a.outliers ? b : a,
  );
  if (isSuspicious(strongest.outliers, values.old.length)) {
    const isRandom = varyingSides(masked).length > 0;
    return { kind: "different", isRandom, ...strongest };
  }
  const isTime = areEqual(allValues(masked)) && offsets.every(hasOneOffset);
  return { kind: isTime && offsets.length > 0 ? "time" : "generated" };
}

function typeTraits(value: unknown): unknown[] {
  return [value === null || value === "" ? value : typeof value];
}

/** Decodes base64, because Secret data and connection details may be whole configuration files. */
function textsOf(values: Observations<unknown>): Observations<string> {
  const texts = mapValues(values, (one) =>
    typeof one === "string" ? one : JSON.stringify(one),
  );
  const isEncoded = allValues(texts).every((text) => {
    const bytes = Buffer.from(text, "base64");
    return isUtf8(bytes) && bytes.toString("base64") === text;
  });
  return isEncoded
    ? mapValues(texts, (text) => Buffer.from(text, "base64").toString())
    : texts;
}

/** Equal code takes another time in a module than in a server. */
function withoutElapsedTimes(texts: Texts): Texts {
  return mapSides(texts, (own) => {
    const constant = commonItems(own.map((one) => matches(one, ELAPSED_TIME)));
    return own.map((text) =>
      text.replace(ELAPSED_TIME, (one) => (constant.has(one) ? one : "#")),
    );
  });
}

function textEvidence(texts: Texts): Evidence[] {
  if (isShuffledText(texts)) return [];
  const exclusive = (traitsOf: (text: string) => Iterable<unknown>) =>
    countExclusive(mapTexts(texts, traitsOf));
  const outliers = {
    length: Math.max(
      exclusive(({ length }) => [length]),
      outOfRange(mapTexts(texts, ({ length }) => length)),
    ),
    "constant text": countLacking(mapTexts(texts, fragmentsOf)),
    range: numberOutliers(texts),
    "possible values": exclusive((text) => [text, ...matches(text, WORD)]),
    alphabet: Math.max(
      exclusive((text) => text),
      ...CHARACTER_CLASSES.map((pattern) =>
        outOfRange(mapTexts(texts, (text) => matches(text, pattern).length)),
      ),
    ),
  };
  return Object.entries(outliers).map(([property, count]) => ({
    property,
    outliers: count,
  }));
}

/** Whether both sides only reorder the same words. Each process has its own orders of a large map. */
function isShuffledText(texts: Texts): boolean {
  if (SIDES.some((side) => areEqual(texts[side]))) return false;
  return areEqual(
    [...texts.old, ...texts.new].map((text) => [
      matches(text, WORD).sort(),
      Array.from(text.replace(WORD, "")).sort(),
    ]),
  );
}

/** The parts of a text that may be constant: characters by position, words, and adjacent words. */
function fragmentsOf(text: string): string[] {
  const tokens = matches(text, WORD_OR_SEPARATOR);
  const phrases = tokens.map((_, at) => tokens.slice(at, at + 3).join(""));
  const occurrences = new Map<string, number>();
  const fragments = [...tokens, ...phrases].map((one) => {
    const count = (occurrences.get(one) ?? 0) + 1;
    occurrences.set(one, count);
    return `${count} times ${one}`;
  });
  for (let at = 0; at < Math.min(text.length, MAX_POSITIONS); at += 1)
    fragments.push(
      `${at} from start ${text.charAt(at)}`,
      `${at} from end ${text.charAt(text.length - 1 - at)}`,
    );
  return fragments;
}

/** Compares the range of each number, if all texts have equally many, as cron schedules do. */
function numberOutliers(texts: Texts): number {
  const numbers = mapTexts(texts, (text) => matches(text, NUMBER).map(Number));
  const all = [...numbers.old, ...numbers.new];
  if (!areEqual(all.map(({ length }) => length))) return 0;
  return largest(
    (all[0] ?? []).map((_, at) =>
      outOfRange(mapSides(numbers, (own) => own.map((one) => one[at] ?? 0))),
    ),
  );
}

function outOfRange(numbers: Both<readonly number[]>): number {
  return countOutOfRange(
    mapSides(numbers, (own) => own.map((one) => ({ min: one, max: one }))),
  );
}

function mapTexts<T>(texts: Texts, map: (text: string) => T): Both<T[]> {
  return mapSides(texts, (own) => own.map((text) => map(text)));
}

function matches(text: string, pattern: RegExp): string[] {
  return text.match(pattern) ?? [];
}
