/**
 * Converts a text file to UTF-8 without a byte order mark (BOM). UTF-16 is detected by its BOM;
 * Windows PowerShell's `>` and old editors write it. Other input is returned unchanged.
 */
export function asUtf8(bytes: Uint8Array): Buffer {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const bom = text.toString("hex", 0, 3);
  if (bom === "efbbbf") return text.subarray(3);
  if (bom.startsWith("fffe")) return transcode(text, "utf-16le");
  if (bom.startsWith("feff")) return transcode(text, "utf-16be");
  return text;
}

function transcode(text: Buffer, encoding: string): Buffer {
  try {
    return Buffer.from(new TextDecoder(encoding, { fatal: true }).decode(text));
  } catch {
    // Invalid UTF-16 is returned unchanged, and the caller reports the encoding error.
    return text;
  }
}

/** Magic numbers of other file formats, in hexadecimal. */
const MAGIC_NUMBERS = [
  { bytes: "1f8b", kind: "a gzip archive" },
  { bytes: "504b0304", kind: "a zip archive" },
  { bytes: "0061736d", kind: "a WebAssembly module" },
  { bytes: "fffe", kind: "UTF-16, save it as UTF-8" },
  { bytes: "feff", kind: "UTF-16, save it as UTF-8" },
] as const;

/** Explains why bytes returned by {@link asUtf8} are not valid UTF-8. */
export function whyNotUtf8(bytes: Uint8Array): string {
  const head = Buffer.from(bytes.subarray(0, 4)).toString("hex");
  const other = MAGIC_NUMBERS.find((each) => head.startsWith(each.bytes));
  if (other !== undefined) return `it is ${other.kind}`;
  const [before = ""] = new TextDecoder().decode(bytes).split("\uFFFD", 1);
  const line = countLineBreaks(before) + 1;
  return `line ${line} has a character in another encoding, save it as UTF-8`;
}

export function countLineBreaks(text: string): number {
  let count = 0;
  for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1))
    count += 1;
  return count;
}
