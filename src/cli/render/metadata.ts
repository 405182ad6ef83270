/** The API server's rules for every object's namespace, labels and annotations. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { objectOrEmpty, textOrEmpty } from "../files/fields.js";
import { isName } from "../pipeline/xr/identity.js";

const LABEL = /^(?=.{1,63}$)[a-z0-9](?:[\w.-]*[a-z0-9])?$/iu;
const LABEL_RULE =
  'at most 63 letters, digits, "-", "_" and ".", starting and ending with a letter or digit';
const NAMESPACE = /^(?=.{1,63}$)[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/u;
const MAX_ANNOTATION_BYTES = 256 * 1024;

/** Returns one error for each invalid field. Values are omitted, because they may be secret. */
export function metadataErrors(metadata: JsonObject): string[] {
  const errors: string[] = [];
  const namespace = textOrEmpty(metadata["namespace"]);
  if (namespace !== "" && !NAMESPACE.test(namespace))
    errors.push(
      `metadata.namespace: expected at most 63 lowercase letters, digits and hyphens, got ${quoted(namespace)}`,
    );
  let annotationBytes = 0;
  for (const field of ["labels", "annotations"]) {
    const isLabel = field === "labels";
    for (const [key, value] of Object.entries(objectOrEmpty(metadata[field]))) {
      const at = `metadata.${field}[${quoted(key)}]`;
      const text = textOrEmpty(value);
      if (!isKey(isLabel ? key : key.toLowerCase()))
        errors.push(
          `${at}: expected a key with an optional DNS prefix and ${LABEL_RULE}`,
        );
      if (!isStringOrNull(value)) errors.push(`${at}: expected a string`);
      else if (isLabel && text !== "" && !LABEL.test(text))
        errors.push(`${at}: expected ${LABEL_RULE}`);
      if (!isLabel) annotationBytes += Buffer.byteLength(key + text);
    }
  }
  if (annotationBytes > MAX_ANNOTATION_BYTES)
    errors.push(
      `metadata.annotations: expected at most ${MAX_ANNOTATION_BYTES} bytes, got ${annotationBytes}`,
    );
  return errors;
}

/** Returns the keys whose values are not strings. */
export function nonStringKeys(map: JsonValue | undefined): string[] {
  return Object.entries(objectOrEmpty(map))
    .filter(([, value]) => !isStringOrNull(value))
    .map(([key]) => key);
}

/** The API server treats null as an empty string. */
function isStringOrNull(value: JsonValue): boolean {
  return value === null || typeof value === "string";
}

function isKey(key: string): boolean {
  const slash = key.indexOf("/");
  return (
    (slash === -1 || isName(key.slice(0, slash))) &&
    LABEL.test(key.slice(slash + 1))
  );
}
