/** Reads the marker in which a template's build records its adapter, such as `typescript 3`. */
import { readFile } from "node:fs/promises";

import { readVarint } from "../../../util/formats/varint.js";

/** The OCI annotation to which `module push` copies the marker. */
export const ADAPTER_ANNOTATION = "io.crossplane.fn.wasm.adapter";

const SECTION_NAME = Buffer.from("wasmfn.adapter");
const CUSTOM_SECTION = 0;
const PREAMBLE_BYTES = 8;
/** More than any valid marker, so that a truncated one is never valid. */
const MAX_MARKER_BYTES = 100;

/**
 * Returns the start of the first top-level `wasmfn.adapter` section of a core module or component,
 * or null if there is none. The text is untrusted.
 */
export async function readAdapterMarker(
  filePath: string,
): Promise<string | null> {
  const bytes = await readFile(filePath);
  const cursor = { bytes, at: PREAMBLE_BYTES };
  while (cursor.at < bytes.length) {
    const id = bytes[cursor.at++];
    const sectionBytes = readVarint(cursor, bytes.length);
    const end = cursor.at + sectionBytes;
    if (sectionBytes < 0 || end > bytes.length) return null;
    if (
      id === CUSTOM_SECTION &&
      readVarint(cursor, end) === SECTION_NAME.length
    ) {
      const section = bytes.subarray(cursor.at, end);
      const content = section.subarray(SECTION_NAME.length);
      if (section.subarray(0, SECTION_NAME.length).equals(SECTION_NAME))
        return content.toString("utf8", 0, MAX_MARKER_BYTES);
    }
    cursor.at = end;
  }
  return null;
}
