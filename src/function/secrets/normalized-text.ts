/**
 * Normalizes text by removing whitespace and decoding URL and JSON escapes. Encoders differ in how
 * they indent, wrap and escape, but all copies of a secret are equal after normalization.
 */

const WHITESPACE = /\s+/gu;
/** Whitespace, one percent-encoded UTF-8 character, or a JSON escape. */
const TOKEN =
  /\s+|%[0-7][\da-f]|%[cd][\da-f]%[89ab][\da-f]|%e[\da-f](?:%[89ab][\da-f]){2}|%f[0-4](?:%[89ab][\da-f]){3}|\\u[\da-f]{4}|\\["\\/nrt]/giu;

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
  if (token.startsWith("%"))
    return Buffer.from(token.replaceAll("%", ""), "hex").toString().trim();
  if (!token.startsWith("\\")) return "";
  if (token.length > 2)
    return String.fromCharCode(Number.parseInt(token.slice(2), 16)).trim();
  return /[nrt]/iu.test(token) ? "" : token.slice(1);
}
