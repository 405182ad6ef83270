/**
 * The bytes of a text file in UTF-8 and without a byte order mark, by which UTF-16 is told: Windows'
 * PowerShell writes that with `>`, and old editors do. Bytes that are neither come back as they are.
 */
export function asUtf8(bytes: Uint8Array): Buffer {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const mark = text.toString("hex", 0, 3);
  if (mark === "efbbbf") return text.subarray(3);
  if (mark.startsWith("fffe")) return converted(text, "utf-16le");
  if (mark.startsWith("feff")) return converted(text, "utf-16be");
  return text;
}

function converted(text: Buffer, encoding: string): Buffer {
  try {
    return Buffer.from(new TextDecoder(encoding, { fatal: true }).decode(text));
  } catch {
    // Half a character: whoever reads it says that it is no text.
    return text;
  }
}

/** What other files begin with, in hexadecimal. */
const BEGINNINGS = [
  { bytes: "1f8b", kind: "a gzip archive" },
  { bytes: "504b0304", kind: "a zip archive" },
  { bytes: "0061736d", kind: "a WebAssembly module" },
  { bytes: "fffe", kind: "UTF-16, save it as UTF-8" },
  { bytes: "feff", kind: "UTF-16, save it as UTF-8" },
] as const;

/** What may be wrong with a text that is no UTF-8, as it came from {@link asUtf8}. */
export function whyNotUtf8(bytes: Uint8Array): string {
  const head = Buffer.from(bytes.subarray(0, 4)).toString("hex");
  const other = BEGINNINGS.find((each) => head.startsWith(each.bytes));
  if (other !== undefined) return `it is ${other.kind}`;
  const [before = ""] = new TextDecoder().decode(bytes).split("\uFFFD", 1);
  let line = 1;
  for (
    let at = before.indexOf("\n");
    at >= 0;
    at = before.indexOf("\n", at + 1)
  )
    line += 1;
  return `line ${line} has a character in another encoding, save it as UTF-8`;
}
