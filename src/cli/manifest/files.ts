import { asUtf8 } from "../../util/formats/utf8.js";
import { readStreamBytes } from "../files/text.js";
import { nameOfFile, openInput } from "../files/stdin.js";

/** Maximum size of a signed manifest file. */
const maxBytes = 3 * 1024 * 1024;

/**
 * Reads a file, or stdin for `-`, as UTF-8 bytes.
 * @throws FileError file-unreadable
 */
export async function readBytes(location: string): Promise<Buffer> {
  const stream = openInput(location);
  const bytes = await readStreamBytes(stream, maxBytes, nameOfFile(location));
  // Do not convert truncated input: it could fail with an encoding error instead of the size error.
  return bytes.length > maxBytes ? bytes : asUtf8(bytes);
}
