import { readFile } from "node:fs/promises";

import { asUtf8 } from "../../../util/formats/utf8.js";
import { regularFileSize } from "../../files/text.js";

/**
 * Reads a file during the search for a function, and returns null if it cannot. The file may be
 * unrelated, and the compiler reports one that the function needs.
 */
export async function readSourceText(file: string): Promise<string | null> {
  if (regularFileSize(file) === null) return null;
  try {
    return asUtf8(await readFile(file)).toString();
  } catch {
    return null;
  }
}
