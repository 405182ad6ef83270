import { LEFT_OUT, LEFT_OUT_BASE64 } from "./format.js";
import { normalize, sourceRanges } from "./normalized-text.js";
import type { SecretValue } from "./secret-fields.js";
import { type Form, formsOf, minSecretChars } from "./secret-forms.js";

/** Finds copies of secrets in texts. */
export interface SecretTexts {
  /** @throws Error when there are too many */
  add(secret: SecretValue): void;
  /**
   * The text with `(left out)` in place of each {@link formsOf form} of a secret.
   * @throws Error when there is too much to compare
   */
  without(text: string): string;
}

/** A part of a text that is to go. */
interface Span {
  readonly start: number;
  end: number;
  isBase64: boolean;
}

/** Forms are indexed by their first characters. */
const headChars = minSecretChars;
const maxFormChars = 32 * 1024 * 1024;
/** Characters that are compared: what takes longer than a moment is given up. */
const maxComparisons = 20_000_000;

/** @param maxForms an ordinary secret has about ten */
export function createSecretTexts(maxForms = 100_000): SecretTexts {
  const known = new Set<string>();
  const formsByHead = new Map<string, Form[]>();
  /** By {@link slotOf}: whether a form begins so. Nearly all of a text is passed over by it. */
  const heads = new Uint8Array(1 << 16);
  let formChars = 0;
  let comparisons = 0;

  function addForm({ text, isBase64 }: Form): void {
    if (text.length < headChars || known.has(text)) return;
    known.add(text);
    formChars += text.length;
    if (known.size > maxForms || formChars > maxFormChars)
      throw new Error("it has too many values of secrets");
    const head = text.slice(0, headChars);
    const forms = formsByHead.get(head) ?? [];
    forms.push({ text, isBase64 });
    formsByHead.set(head, forms);
    heads[slotOf(text, 0)] = 1;
  }

  function standsAt(form: string, text: string, at: number): boolean {
    let same = headChars;
    while (
      same < form.length &&
      form.charCodeAt(same) === text.charCodeAt(at + same)
    )
      same += 1;
    comparisons += same;
    if (comparisons > maxComparisons)
      throw new Error("too much in it looks like the values of its secrets");
    return same === form.length;
  }

  /** In order, and apart from each other. */
  function spansIn(text: string): Span[] {
    const spans: Span[] = [];
    for (let at = 0; at + headChars <= text.length; at += 1) {
      if (heads[slotOf(text, at)] === 0) continue;
      const forms = formsByHead.get(text.slice(at, at + headChars)) ?? [];
      for (const form of forms) {
        if (!standsAt(form.text, text, at)) continue;
        const end = at + form.text.length;
        addSpan(spans, { start: at, end, isBase64: form.isBase64 });
      }
    }
    return spans;
  }

  /** In the text as it is, and in its normalized form. */
  function allSpansIn(text: string): Span[] {
    if (known.size === 0 || text.length < headChars) return [];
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
      spans.sort((a, b) => a.start - b.start);
    }
    return widenBase64(spans, text);
  }

  return {
    add(secret) {
      for (const form of formsOf(secret)) addForm(form);
    },
    without(text) {
      let rest = "";
      let copied = 0;
      for (const { start, end, isBase64 } of allSpansIn(text)) {
        rest += text.slice(copied, start);
        rest += isBase64 ? LEFT_OUT_BASE64 : LEFT_OUT;
        copied = end;
      }
      return copied === 0 ? text : rest + text.slice(copied);
    },
  };
}

/** The neighbouring base64 characters hold bits of the secret, and mean nothing without it. */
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

/** @param spans sorted, and none starts after the new one */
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

/** Some of the characters of a head in one number. */
function slotOf(text: string, at: number): number {
  return (
    (text.charCodeAt(at) * 31 +
      text.charCodeAt(at + 2) * 1_021 +
      text.charCodeAt(at + 5) * 8_191 +
      text.charCodeAt(at + 7) * 131) &
    0xffff
  );
}
