/** The API server's rules for a manifest in a field that has `x-kubernetes-embedded-resource`. */
import { quoted } from "../../../common/errors.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { textOrEmpty } from "../../files/objects/fields.js";
import { type FieldError, fieldError } from "./field-error.js";
import {
  finalizerErrors,
  metadataErrors,
  metadataFieldErrors,
  nameErrors,
  PATH_SEGMENT,
} from "./metadata.js";
import type { Checked } from "./structural-schema.js";

const KIND = /^(?=.{1,63}$)[a-z](?:[a-z0-9-]*[a-z0-9])?$/iu;
const API_VERSION = /^[^/]+$|^[^/]*\/[^/]*$/u;

/** Returns a value's errors, including those of its embedded resources. */
export function allErrors({ embedded, errors }: Checked): FieldError[] {
  return [
    ...errors,
    ...embedded.flatMap(({ at, resource }) => {
      const apiVersion = textOrEmpty(resource["apiVersion"]);
      const kind = textOrEmpty(resource["kind"]);
      const metadata = resource["metadata"] ?? {};
      const own: FieldError[] = [];
      if (!API_VERSION.test(apiVersion))
        own.push(
          fieldError(
            "apiVersion",
            `expected a version or group/version, got ${quoted(apiVersion)}`,
          ),
        );
      if (!KIND.test(kind))
        own.push(
          fieldError(
            "kind",
            `expected letters and digits, got ${quoted(kind)}`,
          ),
        );
      if (isJsonObject(metadata))
        own.push(
          ...nameErrors(metadata, PATH_SEGMENT),
          ...metadataErrors(metadata),
          ...metadataFieldErrors(metadata),
          ...finalizerErrors(metadata, false),
        );
      else own.push(fieldError("metadata", "expected an object"));
      return own.map(({ fields, message }) => ({
        fields: fields.map((field) => `${at}.${field}`),
        message: `${at}.${message}`,
      }));
    }),
  ];
}
