import { asUtf8, whyNotUtf8 } from "../../util/formats/utf8.js";
import { invalid } from "../fields.js";
import type { JsonValue } from "../../util/formats/json.js";
import { parseJson } from "./json-document.js";
import { parseYaml } from "./yaml-document.js";

const maxBytes = 64 * 1024;

/** Strips a leading byte order mark, and throws on invalid UTF-8. */
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Parses a manifest's bytes: at most 64 KiB of UTF-8, nested at most 64 levels deep. The size limit
 * also bounds the number of values.
 * @param form "file" is YAML 1.2, and may be UTF-16 with a byte order mark; "layer" is JSON
 * @throws AdmissionError input-invalid
 */
export function readDocument(
  form: "file" | "layer",
  bytes: Uint8Array,
): JsonValue {
  if (bytes.length > maxBytes) {
    throw invalid(
      `it is ${String(bytes.length)} bytes long, expected at most ${String(maxBytes)} (64 KiB)`,
    );
  }
  const text = decode(form === "file" ? asUtf8(bytes) : bytes);
  if (text.trim() === "") throw invalid("it is empty");
  return form === "file" ? parseYaml(text) : parseJson(text);
}

function decode(bytes: Uint8Array): string {
  try {
    return strictUtf8.decode(bytes);
  } catch {
    throw invalid(`it is not UTF-8: ${whyNotUtf8(bytes)}`);
  }
}
