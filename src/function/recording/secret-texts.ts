import { isUtf8 } from "node:buffer";

import { LEFT_OUT, LEFT_OUT_BASE64 } from "./format.js";

/** The values of secrets, and what a text is without them. */
export interface SecretTexts {
  /**
   * Adds a value; one of less than eight characters is too common to be looked for.
   * @param isBase64 whether it stands for other bytes, which are looked for, too
   */
  add(value: string, isBase64: boolean): void;
  /**
   * The text with `(left out)` in place of each value that stands in it: as it is, as in JSON or a URL, or
   * in base64, even as a part of something longer.
   * @throws Error when there is too much to compare
   */
  without(text: string): string;
}

/** One way to write a value. */
interface Form {
  readonly text: string;
  readonly isBase64: boolean;
}

/** A part of a text that is to go. */
interface Span {
  readonly start: number;
  end: number;
  isBase64: boolean;
}

/** Also in several lines. */
const BASE64 = /^[\w+/\s-]*={0,2}\s*$/u;
/** By its head a form is found; none is shorter. */
const headChars = 8;
/** No URL has a longer part. */
const maxUrlChars = 4_096;
const maxForms = 100_000;
const maxFormChars = 32 * 1024 * 1024;
/** Characters that are compared: what takes longer than a moment is given up. */
const maxComparisons = 20_000_000;

/** There are none yet. */
export function createSecretTexts(): SecretTexts {
  const known = new Set<string>();
  const formsByHead = new Map<string, Form[]>();
  /** By {@link slotOf}: whether a form begins so. Nearly all of a text is passed over by it. */
  const heads = new Uint8Array(1 << 16);
  let formChars = 0;
  let comparisons = 0;

  function addForm(text: string, isBase64: boolean): void {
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

  function addText(text: string): void {
    if (text.length < headChars) return;
    const json = JSON.stringify(text).slice(1, -1);
    // Go escapes these, too.
    const goJson = json.replace(
      /[&<>]/gu,
      (character) => `\\u00${character.charCodeAt(0).toString(16)}`,
    );
    for (const form of [text, json, goJson]) addForm(form, false);
    if (text.length <= maxUrlChars) addForm(encodeURIComponent(text), false);
    for (const form of base64Forms(Buffer.from(text))) addForm(form, true);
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
        addSpan(spans, text, at, form);
      }
    }
    return spans;
  }

  return {
    add(value, isBase64) {
      if (!isBase64 || !BASE64.test(value)) {
        addText(value.trim());
        return;
      }
      addForm(value.trim(), true);
      const bytes = Buffer.from(value, "base64");
      if (isUtf8(bytes)) addText(bytes.toString().trim());
      else if (bytes.length >= headChars)
        for (const form of base64Forms(bytes)) addForm(form, true);
    },
    without(text) {
      let rest = "";
      let copied = 0;
      for (const { start, end, isBase64 } of spansIn(text)) {
        rest += text.slice(copied, start);
        rest += isBase64 ? LEFT_OUT_BASE64 : LEFT_OUT;
        copied = end;
      }
      return copied === 0 ? text : rest + text.slice(copied);
    },
  };
}

function addSpan(
  spans: Span[],
  text: string,
  at: number,
  { text: form, isBase64 }: Form,
): void {
  const last = spans.at(-1);
  let start = at;
  let end = at + form.length;
  // The characters around it have bits of the value, and mean nothing without it.
  if (isBase64) {
    while (start > (last?.end ?? 0) && isBase64At(text, start - 1)) start -= 1;
    while (isBase64At(text, end) || text.charAt(end) === "=") end += 1;
  }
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

/**
 * The characters that stand for the bytes alone, whatever is before and after them: a text for each place at
 * which they can begin in a group of three, in either alphabet.
 */
function base64Forms(bytes: Buffer): string[] {
  return [0, 1, 2].flatMap((offset) => {
    const padded = Buffer.concat([Buffer.alloc(offset), bytes]);
    const first = Math.ceil((offset * 8) / 6);
    const end = Math.floor((padded.length * 8) / 6);
    return (["base64", "base64url"] as const).map((alphabet) =>
      padded.toString(alphabet).slice(first, end),
    );
  });
}
