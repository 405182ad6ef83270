import { FIELD_OF_TYPE } from "../common/describe-source.js";
import type { ModuleSource, SourceParsers } from "../common/ports.js";
import type { CompositeResource, FieldLookup } from "./composite.js";
import { AdmissionError } from "./error.js";
import { missingText } from "./field-path.js";
import { describe, textField } from "./fields.js";
import { isJsonObject, type JsonValue } from "../util/formats/json.js";
import type { FromChoice } from "./module-choice.js";
import {
  httpSource,
  ociSource,
  readRawHttpSource,
  readRawOciSource,
  type SourceCeilings,
} from "./source.js";

/** The module source read from an XR. */
export type ModuleFrom =
  /** The field is unset, and the Input sets `allowEmpty`. */
  | { readonly kind: "empty" }
  /** The XR's source, not yet checked against the compositionPolicy. */
  | { readonly kind: "source"; readonly source: ModuleSource };

/**
 * Reads the module source from the XR field that `module.from` names, and validates it like a
 * static source.
 *
 * The field is unset if it is null or absent, or if one of its parents is unset or a scalar. With
 * `allowEmpty`, an empty value is treated as unset too.
 * @throws AdmissionError from-unset, from-invalid, source-refused
 */
export function readModuleFrom(
  choice: FromChoice,
  xr: CompositeResource,
  parsers: SourceParsers,
  ceilings: SourceCeilings,
): ModuleFrom {
  if (!xr.exists) throw noCompositeError(choice);
  const found = xr.field(choice.path);
  if (found.kind === "missing" || found.value === null) {
    if (choice.allowEmpty) return { kind: "empty" };
    throw unsetError(choice, found);
  }
  if (choice.allowEmpty && isEmpty(found.value)) return { kind: "empty" };
  const source = readSource(choice, found.value, parsers, ceilings);
  return { kind: "source", source };
}

/**
 * Whether a value is empty, as produced by an XRD's `default: {}` or by a template that always
 * writes the field.
 */
function isEmpty(value: JsonValue): boolean {
  if (value === "") return true;
  return (
    isJsonObject(value) &&
    Object.values(value).every((field) => field === null || field === "")
  );
}

function noCompositeError({ pathText, type }: FromChoice): AdmissionError {
  return new AdmissionError(
    "from-unset",
    `module.from: cannot read ${pathText} from the composite resource: an Operation has no XR; use module.${FIELD_OF_TYPE[type]}`,
  );
}

function unsetError(
  { path, pathText }: FromChoice,
  lookup: FieldLookup,
): AdmissionError {
  return new AdmissionError(
    "from-unset",
    `module.from: cannot read ${pathText} from the composite resource: ${missingText(path, lookup)}`,
  );
}

function readSource(
  choice: FromChoice,
  value: JsonValue,
  parsers: SourceParsers,
  ceilings: SourceCeilings,
): ModuleSource {
  const subject = `module.from: ${choice.pathText} of the composite resource`;
  switch (choice.type) {
    case "OCI": {
      const texts = withErrorPrefix(
        `${subject} is not a {ref, credentials} object`,
        () => readRawOciSource(value, "xr"),
      );
      return withErrorPrefix(subject, () =>
        ociSource(texts, "xr", ceilings, parsers),
      );
    }
    case "HTTP": {
      const texts = withErrorPrefix(
        `${subject} is not a {url, digest} object`,
        () => readRawHttpSource(value, "xr"),
      );
      return withErrorPrefix(subject, () => httpSource(texts, "xr", parsers));
    }
    case "Path": {
      if (typeof value !== "string") {
        const message = `${subject} is not a string: got ${describe(value)}`;
        throw new AdmissionError("from-invalid", message);
      }
      const path = withErrorPrefix(subject, () => textField(value, "the path"));
      return { type: "Path", path, manifestPath: choice.manifestPath };
    }
  }
}

/** Runs an Input field reader on an XR field, and prefixes its errors with `subject`. */
function withErrorPrefix<T>(subject: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    if (!(cause instanceof AdmissionError)) throw cause;
    // Keep the `source-refused` code, because the operator's flags cause that error, not the XR
    // alone.
    const code =
      cause.code === "source-refused" ? "source-refused" : "from-invalid";
    throw new AdmissionError(code, `${subject}: ${cause.message}`, { cause });
  }
}
