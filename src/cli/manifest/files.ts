import { createReadStream } from "node:fs";

import { asUtf8 } from "../../util/utf8.js";
import { readStreamBytes } from "../files/text.js";

/** A carrier has 3 MiB at most. */
const maxBytes = 3 * 1024 * 1024;

/** What messages and reports call the standard input. */
const stdinName = "<stdin>";

/** What a file is called: as the command line names it. */
export function nameOf(location: string): string {
  return location === "-" ? stdinName : location;
}

/**
 * The text of a file, or of the standard input for `-`, as bytes of UTF-8.
 * @throws FileError file-unreadable
 */
export async function readBytes(
  location: string,
  stdin: () => AsyncIterable<Uint8Array>,
): Promise<Buffer> {
  const stream = location === "-" ? stdin() : createReadStream(location);
  const bytes = await readStreamBytes(stream, maxBytes, nameOf(location));
  // Half of a text would have another fault than its length.
  return bytes.length > maxBytes ? bytes : asUtf8(bytes);
}
