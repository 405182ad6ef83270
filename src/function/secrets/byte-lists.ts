/** Credentials and connection details are bytes, which most languages print as a list of numbers. */
import { minSecretChars } from "./secret-forms.js";

export interface ByteList {
  readonly start: number;
  readonly end: number;
  readonly bytes: Buffer;
}

/** Commas, YAML's dashes and whitespace, which may be escaped, and then the key of a Uint8Array in JSON. */
const SEPARATOR = String.raw`(?:[\s,-]|\\+[nrt]|\\u\{[9ad]\}){1,200}(?:\\*"\d+\\*": ?)?`;
const SEPARATORS = new RegExp(String.raw`(?<!\\)${SEPARATOR}`, "u");

const NOTATIONS = [
  { item: String.raw`\d{1,3}`, radix: 10 },
  // Node.js inspects a Buffer as `74 72`, and Go's `%#v` prints `0x74, 0x72`.
  { item: String.raw`(?:0x[\da-f]{1,2}|[\da-f]{2})`, radix: 16 },
].map(({ item, radix }) => ({
  radix,
  list: new RegExp(
    String.raw`(?<=^|\W|\\[nrt])${item}\b(?:${SEPARATOR}${item}\b){${minSecretChars - 1},}`,
    "gu",
  ),
}));

/** Finds the lists that are long enough to hold a secret. One list may match in both notations. */
export function* byteListsIn(text: string): Generator<ByteList> {
  for (const { list, radix } of NOTATIONS)
    for (const { 0: source, index } of text.matchAll(list)) {
      const items = source.split(SEPARATORS);
      const bytes = Buffer.from(
        items.map((one) => Number.parseInt(one, radix)),
      );
      yield { start: index, end: index + source.length, bytes };
    }
}
