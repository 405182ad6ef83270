import { byteListsIn } from "./byte-lists.js";
import { REDACTED_MARKER, REDACTED_MARKER_BASE64 } from "./markers.js";
import { normalize, sourceRanges } from "./normalized-text.js";
import type { SecretValue } from "./secret-fields.js";
import {
  type Form,
  type FormOptions,
  formsOf,
  minSecretChars,
} from "./secret-forms.js";

/** Finds and redacts copies of secrets in strings. */
export interface SecretMatcher {
  /** @throws Error when there are too many secrets */
  add(secret: SecretValue): void;
  /**
   * Replaces each {@link formsOf encoding} of a secret in the text with a marker.
   * @throws Error when the comparison limit is exceeded
   */
  redact(text: string): string;
}

/** A range of text to redact. */
interface Span {
  readonly start: number;
  end: number;
  isBase64: boolean;
}

/** Each encoding of a secret is indexed by a prefix of this length. */
const prefixChars = minSecretChars;
/** With `prefixesOnly`, a match has this length. */
const probeChars = 24;
/** Decoding a list of bytes takes as long as this many comparisons. */
const comparisonsPerList = 2_000;
/**
 * Where a text is truncated, possibly in an escape or between two of pprint's literals. Python keeps
 * the value's end after its dots.
 */
const CUT = /(?:[%\\][\w%\\{]{0,14})?(?:(?:["']b?)?(?=…)|\.{3}[^\s"']{0,64})/uy;

export interface MatcherOptions extends FormOptions {
  /** The maximum total number of secret encodings. A typical secret has about ten. */
  readonly maxForms?: number;
  readonly maxFormChars?: number;
  /** The maximum total number of character comparisons, which limits the CPU time. */
  readonly maxComparisons?: number;
  /** Replaces each line of a match. By default, a recording's marker replaces the whole match. */
  readonly lineMarker?: string;
}

export function createSecretMatcher(
  options: MatcherOptions = {},
): SecretMatcher {
  const {
    findsLoggedForms = false,
    lineMarker,
    maxComparisons = 20_000_000,
    maxFormChars = 32 * 1024 * 1024,
    maxForms = 100_000,
  } = options;
  const known = new Set<string>();
  const formsByPrefix = new Map<string, Form[]>();
  /**
   * A bit for the {@link prefixHash} of each secret encoding, so that the search can skip nearly
   * every position in a text. A typed array would take longer to allocate than a short search.
   */
  const prefixFilter = new Array<number>(1 << 12).fill(0);
  let generatedForms = 0;
  let generatedChars = 0;
  let formChars = 0;
  let comparisons = 0;

  function addForm({ text: whole, isBase64 }: Form): void {
    const text = options.prefixesOnly ? whole.slice(0, probeChars) : whole;
    // Duplicates have taken the same time to generate.
    generatedForms += 1;
    generatedChars += whole.length;
    if (generatedForms > 2 * maxForms || generatedChars > 2 * maxFormChars)
      throw tooManySecrets();
    if (text.length < prefixChars || known.has(text)) return;
    known.add(text);
    formChars += text.length;
    if (known.size > maxForms || formChars > maxFormChars)
      throw tooManySecrets();
    const prefix = text.slice(0, prefixChars);
    const forms = formsByPrefix.get(prefix) ?? [];
    forms.push({ text, isBase64 });
    formsByPrefix.set(prefix, forms);
    const hash = prefixHash(text, 0);
    prefixFilter[hash >> 4] =
      (prefixFilter[hash >> 4] ?? 0) | (1 << (hash & 15));
  }

  function countComparisons(count: number): void {
    comparisons += count;
    if (comparisons > maxComparisons)
      throw new Error("it has too many partial matches of secret values");
  }

  /** Returns where the match ends, or null if there is none. */
  function matchAt(form: string, text: string, at: number): number | null {
    let matched = prefixChars;
    while (
      matched < form.length &&
      form.charCodeAt(matched) === text.charCodeAt(at + matched)
    )
      matched += 1;
    countComparisons(matched);
    if (matched === form.length) return at + matched;
    CUT.lastIndex = at + matched;
    return findsLoggedForms && CUT.test(text) ? CUT.lastIndex : null;
  }

  /** Finds the ranges that match a secret, sorted and non-overlapping. */
  function spansIn(text: string): Span[] {
    const spans: Span[] = [];
    for (let at = 0; at + prefixChars <= text.length; at += 1) {
      const hash = prefixHash(text, at);
      if (((prefixFilter[hash >> 4] ?? 0) & (1 << (hash & 15))) === 0) continue;
      const forms = formsByPrefix.get(text.slice(at, at + prefixChars)) ?? [];
      for (const form of forms) {
        const end = matchAt(form.text, text, at);
        if (end === null) continue;
        addSpan(spans, { start: at, end, isBase64: form.isBase64 });
      }
    }
    return spans;
  }

  /** Finds matches in both the original and the normalized text. */
  function allSpansIn(text: string): Span[] {
    if (known.size === 0 || text.length < prefixChars) return [];
    const spans = spansIn(text);
    const normalized = normalize(text);
    const others = normalized === text ? [] : spansIn(normalized);
    if (others.length > 0) {
      const rangeOf = sourceRanges(text);
      for (const { start, end, isBase64 } of others)
        spans.push({
          start: rangeOf(start).start,
          end: rangeOf(end - 1).end,
          isBase64,
        });
    }
    if (findsLoggedForms)
      for (const { bytes, end, start } of byteListsIn(text))
        if (holdsSecret(bytes)) spans.push({ start, end, isBase64: false });
    spans.sort((a, b) => a.start - b.start);
    return widenBase64(spans, text);
  }

  /** A printer may omit the end of a list, and the sandbox may cut it within a number. */
  function holdsSecret(bytes: Buffer): boolean {
    countComparisons(comparisonsPerList);
    const wholeGroups = 3 * Math.floor((bytes.length - 1) / 3);
    const start = bytes.subarray(0, wholeGroups).toString("base64");
    return [bytes.toString(), bytes.toString("base64"), `${start}…`].some(
      (text) => spansIn(text).length > 0,
    );
  }

  return {
    add(secret) {
      for (const form of formsOf(secret, options)) addForm(form);
    },
    redact(text) {
      let redacted = "";
      let copied = 0;
      for (const { start, end, isBase64 } of allSpansIn(text)) {
        redacted += text.slice(copied, start);
        if (lineMarker !== undefined)
          redacted += text.slice(start, end).replace(/[^\n]+/gu, lineMarker);
        else redacted += isBase64 ? REDACTED_MARKER_BASE64 : REDACTED_MARKER;
        copied = end;
      }
      return copied === 0 ? text : redacted + text.slice(copied);
    },
  };
}

function tooManySecrets(): Error {
  return new Error("it has too many secret values");
}

/**
 * Extends base64 matches over adjacent base64 characters, which hold bits of the secret and cannot
 * be decoded without it.
 */
function widenBase64(spans: readonly Span[], text: string): Span[] {
  const widened: Span[] = [];
  for (const span of spans) {
    const previousEnd = widened.at(-1)?.end ?? 0;
    let { start, end } = span;
    if (span.isBase64 && end > previousEnd) {
      while (start > previousEnd && isBase64At(text, start - 1)) start -= 1;
      while (isBase64At(text, end) || text.charAt(end) === "=") end += 1;
    }
    addSpan(widened, { ...span, start, end });
  }
  return widened;
}

/**
 * Appends a span, or merges it with the last one if they overlap.
 * @param spans sorted; none starts after the new span
 */
function addSpan(spans: Span[], { start, end, isBase64 }: Span): void {
  const last = spans.at(-1);
  if (last === undefined || start >= last.end) {
    spans.push({ start, end, isBase64 });
    return;
  }
  last.end = Math.max(last.end, end);
  last.isBase64 &&= isBase64;
}

function isBase64At(text: string, at: number): boolean {
  return /[\w+/-]/u.test(text.charAt(at));
}

/** A 16-bit hash of four characters of the prefix that starts at `at`. */
function prefixHash(text: string, at: number): number {
  return (
    (text.charCodeAt(at) * 31 +
      text.charCodeAt(at + 2) * 1_021 +
      text.charCodeAt(at + 5) * 8_191 +
      text.charCodeAt(at + 7) * 131) &
    0xffff
  );
}
