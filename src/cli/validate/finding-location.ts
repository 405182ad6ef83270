import {
  isName,
  type JsonObject,
  type JsonValue,
} from "../../admission/index.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import type { LineIndex } from "../files/objects/line-index.js";
import type { ValidationError } from "./finding.js";
import type { FoundInput } from "../files/objects/steps.js";
import type { Warning, WarningCode } from "./warning.js";

/** The location of an error or warning within an Input. */
export interface FindingLocation {
  /** A field path such as `module.oci.ref`, or null for the whole Input. */
  readonly field: string | null;
  /** One-based, or null if unknown. */
  readonly line: number | null;
}

/** The warnings whose field is in the step, beside its Input. */
const STEP_CODES: ReadonlySet<string | undefined> = new Set<WarningCode>([
  "function-package",
  "requirement-refused",
  "step-invalid",
]);

/** Locates an error or warning in the Input's file. A null finding locates the Input itself. */
export function locateFinding(
  finding: ValidationError | Warning | null,
  { input, step, written }: FoundInput,
  lines: LineIndex,
): FindingLocation {
  const names = finding?.field ?? fieldOfCode(finding?.code, input);
  if (STEP_CODES.has(finding?.code) && step !== null)
    return { field: null, line: lines.lineOf(step.written, names) };
  // Truncate the path at the first key that is not a plain field name, because it may be a secret
  // pasted as a key.
  const firstInvalid = names.findIndex((name) => !isName(name));
  const shown = firstInvalid === -1 ? names : names.slice(0, firstInvalid);
  return {
    field: shown.join(".") || null,
    line: lines.lineOf(written, names),
  };
}

/** Returns the path of the Input field that an error or warning code refers to. */
function fieldOfCode(
  code: string | undefined,
  input: FoundInput["input"],
): readonly string[] {
  const source = sourceField(objectOrEmpty(input?.["module"]));
  switch (code) {
    case undefined:
    case "input-missing":
    case "input-unreadable":
    case "left-out":
    case "not-recorded":
    case "xr-mismatch":
      return [];
    case "deprecated-version":
      return ["apiVersion"];
    case "policy-remark":
      return ["compositionPolicy"];
    case "manifest-for-any-module":
      return ["module", "manifestPath"];
    case "credential-undeclared":
      return source.includes("oci") ? ["module", "oci", "credentials"] : source;
    case "config-format":
    case "config-invalid":
    case "config-unknown":
    case "config-unset":
      return [isUnset(input?.["configFrom"]) ? "config" : "configFrom"];
    default:
      return source;
  }
}

/** Returns the path of the field that specifies the module. */
function sourceField({ type, from }: JsonObject): readonly string[] {
  if (!isUnset(from)) return ["module", "from"];
  if (type === "OCI") return ["module", "oci", "ref"];
  if (type === "HTTP") return ["module", "http", "url"];
  return type === "Path" ? ["module", "path"] : ["module"];
}

function isUnset(value: JsonValue | undefined): boolean {
  return (value ?? null) === null;
}
