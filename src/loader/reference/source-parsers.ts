import type { SourceParsers } from "../../common/ports.js";
import { parseDigest } from "./digest.js";
import { parseHttpUrl } from "./http-url.js";
import { parseReference, PINNED_FORM } from "./reference.js";
import { createIsPlainHttp, type SchemeOptions } from "./registry-scheme.js";

/**
 * Creates the source parsers for the given registry settings.
 * @param referenceForm the expected reference format, for error messages
 */
export function createSourceParsers(
  options: SchemeOptions,
  referenceForm = PINNED_FORM,
): SourceParsers {
  const isPlainHttp = createIsPlainHttp(options);
  return {
    parseReference: (text) => parseReference(text, isPlainHttp, referenceForm),
    parseHttpUrl: (text) => parseHttpUrl(text, options.insecureHosts),
    parseDigest,
  };
}
