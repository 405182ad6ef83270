import { createReadStream } from "node:fs";

import { asUtf8 } from "../../util/formats/utf8.js";
import { readStreamBytes } from "../files/text.js";

/** Maximum size of a signed manifest file. */
const maxBytes = 3 * 1024 * 1024;

const stdinName = "<stdin>";

/** A file's name in messages and reports. */
export function nameOf(location: string): string {
  return location === "-" ? stdinName : location;
}

/**
 * Reads a file, or stdin for `-`, as UTF-8 bytes.
 * @throws FileError file-unreadable
 */
export async function readBytes(
  location: string,
  stdin: () => AsyncIterable<Uint8Array>,
): Promise<Buffer> {
  const stream = location === "-" ? stdin() : createReadStream(location);
  const bytes = await readStreamBytes(stream, maxBytes, nameOf(location));
  // Do not convert truncated input: it could fail with an encoding error instead of the size error.
  return bytes.length > maxBytes ? bytes : asUtf8(bytes);
}
