/**
 * Normalizes text by removing whitespace and decoding URL and string escapes. Encoders differ in how
 * they indent, wrap and escape, but all copies of a secret are equal after normalization.
 */

const WHITESPACE = /\s+/gu;
/** A byte in a URL, or in a byte string as Go and Python print it. */
const BYTE = String.raw`(?:%|\\x)`;
const NEXT_BYTE = String.raw`${BYTE}[89ab][\da-f]`;
const NEXT_OCTAL = String.raw`\\2[0-7]{2}`;
const TOKEN = new RegExp(
  [
    String.raw`\s+`,
    // One UTF-8 character.
    String.raw`${BYTE}(?:[0-7][\da-f]|[cd][\da-f]${NEXT_BYTE}|e[\da-f](?:${NEXT_BYTE}){2}|f[0-4](?:${NEXT_BYTE}){3})`,
    // The same in octal, as Python prints a protobuf message's bytes.
    String.raw`\\(?:[01][0-7]{2}|3[0-3][0-7]${NEXT_OCTAL}|3[45][0-7](?:${NEXT_OCTAL}){2}|36[0-4](?:${NEXT_OCTAL}){3})`,
    // The escapes of JSON, Python's strings and the sandbox.
    String.raw`\\(?:u[\da-f]{4}|u\{[\da-f]{1,4}\}|["'\\/nrt])`,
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
  if (/^(?:%|\\x)/iu.test(token))
    return Buffer.from(token.replace(/%|\\x/giu, ""), "hex").toString().trim();
  if (!token.startsWith("\\")) return "";
  if (/^\\\d/u.test(token)) {
    const octals = token.slice(1).split("\\");
    const bytes = Buffer.from(octals.map((one) => Number.parseInt(one, 8)));
    return bytes.toString().trim();
  }
  if (token.length === 2) return /[nrt]/iu.test(token) ? "" : token.slice(1);
  const code = Number.parseInt(token.replace(/^\\u\{?/iu, ""), 16);
  return String.fromCharCode(code).trim();
}
