/**
 * Normalizes text by removing whitespace and backslashes, and decoding URL and string escapes. Encoders
 * differ in how they indent, wrap and escape, but all copies of a secret are equal after normalization.
 */

const WHITESPACE = /\s+/gu;
/** Each level of quoting doubles the backslashes. A match starts only at the first of them. */
const ESCAPE = String.raw`(?<!\\)\\+`;
/** A byte in a URL, or in a byte string as Go and Python print it. */
const BYTE = String.raw`(?:%|${ESCAPE}x)`;
/** Python's pprint splits a long value into one literal for each line, even within a character. */
const LITERAL_BREAK = String.raw`(?:${ESCAPE})?["'](?:\n|${ESCAPE}n|\\u\{a\}) *b?\\*["']`;
const NEXT_BYTE = String.raw`(?:${LITERAL_BREAK})?${BYTE}[89ab][\da-f]`;
const NEXT_OCTAL = `${ESCAPE}2[0-7]{2}`;
const TOKEN = new RegExp(
  [
    String.raw`\s+`,
    LITERAL_BREAK,
    // One UTF-8 character.
    String.raw`${BYTE}(?:[0-7][\da-f]|[cd][\da-f]${NEXT_BYTE}|e[\da-f](?:${NEXT_BYTE}){2}|f[0-4](?:${NEXT_BYTE}){3})`,
    // The same in octal, as Python prints a protobuf message's bytes.
    `${ESCAPE}(?:[01][0-7]{2}|3[0-3][0-7]${NEXT_OCTAL}|3[45][0-7](?:${NEXT_OCTAL}){2}|36[0-4](?:${NEXT_OCTAL}){3})`,
    // The escapes of JSON, Python's strings and the sandbox.
    String.raw`${ESCAPE}(?:u[\da-f]{4}|u\{[\da-f]{1,4}\}|[nrt])?`,
  ].join("|"),
  "giu",
);

export function withoutWhitespace(text: string): string {
  return text.replace(WHITESPACE, "");
}

export function normalize(text: string): string {
  return text.replace(TOKEN, decode);
}

/**
 * Maps indexes of `normalize(text)` to the range of `text` that the character came from.
 * Call it with indexes in ascending order.
 */
export function sourceRanges(
  text: string,
): (index: number) => { readonly start: number; readonly end: number } {
  const tokens = text.matchAll(TOKEN);
  let token = tokens.next().value;
  /** The number of characters that normalization removed before `token`. */
  let removed = 0;
  return (index) => {
    while (token !== undefined && token.index <= index + removed) {
      const [source] = token;
      const { length } = decode(source);
      if (index + removed < token.index + length)
        return { start: token.index, end: token.index + source.length };
      removed += source.length - length;
      token = tokens.next().value;
    }
    return { start: index + removed, end: index + removed + 1 };
  };
}

function decode(token: string): string {
  return unescaped(token).trim().replace("\\", "");
}

function unescaped(token: string): string {
  const utf8 = (digits: RegExp, radix: number) =>
    Buffer.from(
      (token.match(digits) ?? []).map((one) => Number.parseInt(one, radix)),
    ).toString();
  if (/^(?:%|\\+x)/iu.test(token)) return utf8(/[\da-f]{2}/giu, 16);
  if (/^\\+\d/u.test(token)) return utf8(/\d{3}/gu, 8);
  const code = /^\\+u\{?([\da-f]+)/iu.exec(token)?.[1];
  return code === undefined
    ? ""
    : String.fromCharCode(Number.parseInt(code, 16));
}
