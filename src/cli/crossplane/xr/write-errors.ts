/**
 * The errors of a stored XR for which the API server rejects Crossplane's own writes. It tolerates
 * any other invalid value while that value is unchanged (ratcheting).
 */
import type { JsonObject } from "@bufbuild/protobuf";

import { appendFieldPath } from "../../../util/formats/field-path.js";
import {
  fieldList,
  objectOrEmpty,
  textOrEmpty,
} from "../../files/objects/fields.js";
import type { FieldError } from "../api-server/field-error.js";
import { fieldSchema } from "../api-server/structural-schema.js";
import { conversionErrors } from "../api-server/typed-value.js";
import { pick, validateValue } from "../api-server/value-validation.js";

export interface WriteError extends FieldError {
  /** Whether every reconcile fails, or only one that selects another revision or other resources. */
  readonly isImmediate: boolean;
}

/**
 * @param xr with the defaults and pruning of its XRD
 * @param schema the XRD's `storedSchema`
 */
export function writeErrors(xr: JsonObject, schema: JsonObject): WriteError[] {
  const errors: WriteError[] = [];
  const unconvertible = conversionErrors(xr, schema, "");
  if (unconvertible.length > 0)
    errors.push({
      isImmediate: true,
      fields: unconvertible.flatMap(({ fields }) => fields),
      message: `the API server rejects the stored XR under its XRD, so every reconcile fails: ${fieldList(unconvertible.map(({ message }) => message))}. Add a new field instead of changing a type, and give a list's new key a default`,
    });
  const problem = specProblem(
    objectOrEmpty(xr["spec"]),
    fieldSchema(schema, "spec") ?? {},
  );
  if (problem !== null)
    errors.push({
      isImmediate: false,
      fields: ["spec"],
      message: `${problem}, so Crossplane cannot move the XR to another revision: correct the XR, or relax the XRD or give the field a default`,
    });
  return errors;
}

/** Crossplane keeps its own fields in `spec`, so its writes end the ratcheting of that object's rules. */
function specProblem(spec: JsonObject, schema: JsonObject): string | null {
  const missing = requiredFields(schema).filter(
    (name) => !Object.hasOwn(spec, name),
  );
  if (missing.length > 0)
    return `the XR lacks ${specFieldList(missing)}, which its XRD requires`;
  const { oneOf } = schema;
  if (!Array.isArray(oneOf)) return null;
  if (validateValue(spec, pick(schema, ["oneOf"])).kind !== "invalid")
    return null;
  const names = oneOf.map(objectOrEmpty).flatMap(requiredFields);
  const fields = names.length === 0 ? "" : ` (${specFieldList(names)})`;
  return `the XR does not match exactly one schema in its XRD's oneOf for spec${fields}`;
}

function requiredFields({ required }: JsonObject): string[] {
  return Array.isArray(required) ? required.map(textOrEmpty) : [];
}

function specFieldList(names: readonly string[]): string {
  return fieldList(names.map((name) => appendFieldPath("spec", name)));
}
