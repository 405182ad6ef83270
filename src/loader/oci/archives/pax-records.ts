import { quoted } from "../../../common/errors.js";
import { badArchive } from "./bad-archive.js";

const SPACE = 0x20;
const NEWLINE = 0x0a;
const UTF8 = new TextDecoder("utf-8", { ignoreBOM: true });
/**
 * A record is `length keyword=value`. The length includes its own digits, the space and the final
 * newline.
 */
const LENGTH = /^[1-9][0-9]{0,5}$/u;

/**
 * Parses the records of a pax extended header. Refuses duplicate keywords.
 * @throws LoaderError artifact-invalid
 */
export function parsePaxRecords(
  bytes: Uint8Array,
): ReadonlyMap<string, string> {
  const records = new Map<string, string>();
  for (let start = 0; start < bytes.length;) {
    const space = bytes.indexOf(SPACE, start);
    if (space === -1) throw malformed();
    const lengthText = UTF8.decode(bytes.subarray(start, space));
    const end = start + (LENGTH.test(lengthText) ? Number(lengthText) : 0);
    if (end <= space + 1 || bytes[end - 1] !== NEWLINE) throw malformed();
    const record = UTF8.decode(bytes.subarray(space + 1, end - 1));
    const equals = record.indexOf("=");
    if (equals < 1) throw malformed();
    const keyword = record.slice(0, equals);
    if (records.has(keyword))
      throw badArchive(`has ${quoted(keyword)} twice in an extended header`);
    records.set(keyword, record.slice(equals + 1));
    start = end;
  }
  return records;
}

function malformed() {
  return badArchive("has a malformed extended header");
}
