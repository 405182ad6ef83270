/** Reads the markers in which a build records its adapter, such as `typescript 3`, and its warm-up. */
import { readFile } from "node:fs/promises";

import { readVarint } from "../../../util/formats/varint.js";

/** The OCI annotation to which `module push` copies the marker. */
export const ADAPTER_ANNOTATION = "io.crossplane.fn.wasm.adapter";

const CUSTOM_SECTION = 0;
const PREAMBLE_BYTES = 8;
/** More than any valid marker, so that a truncated one is never valid. */
const MAX_MARKER_BYTES = 100;

export function readAdapterMarker(filePath: string): Promise<string | null> {
  return readMarker(filePath, Buffer.from("wasmfn.adapter"));
}

/** Returns `none`, `used` or `discarded` if the build, and not the runtime, sends the warm-up request. */
export function readWarmUpMarker(filePath: string): Promise<string | null> {
  return readMarker(filePath, Buffer.from("wasmfn.warm-up"));
}

/**
 * Returns the start of the first top-level section with this name in a core module or component,
 * or null if there is none. The text is untrusted.
 */
async function readMarker(
  filePath: string,
  name: Buffer,
): Promise<string | null> {
  const bytes = await readFile(filePath);
  const cursor = { bytes, at: PREAMBLE_BYTES };
  while (cursor.at < bytes.length) {
    const id = bytes[cursor.at++];
    const sectionBytes = readVarint(cursor, bytes.length);
    const end = cursor.at + sectionBytes;
    if (sectionBytes < 0 || end > bytes.length) return null;
    if (id === CUSTOM_SECTION && readVarint(cursor, end) === name.length) {
      const section = bytes.subarray(cursor.at, end);
      const content = section.subarray(name.length);
      if (section.subarray(0, name.length).equals(name))
        return content.toString("utf8", 0, MAX_MARKER_BYTES);
    }
    cursor.at = end;
  }
  return null;
}
