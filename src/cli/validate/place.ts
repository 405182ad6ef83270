import {
  isName,
  type JsonObject,
  type JsonValue,
} from "../../admission/index.js";
import { objectOrEmpty } from "../files/fields.js";
import type { WrittenLines } from "../files/written-lines.js";
import type { Mistake } from "./finding.js";
import type { Subject } from "../files/steps.js";
import type { Warning } from "./warning.js";

/** Where people and programs find what is wrong with an Input, or may be. */
export interface Place {
  /** Such as `module.oci.ref`; null = the Input as a whole. */
  readonly field: string | null;
  /** From 1; null = nobody knows. */
  readonly line: number | null;
}

/** Finds a mistake or warning in the file that has the Input; null = the Input itself. */
export function placeOfFinding(
  finding: Mistake | Warning | null,
  { input, written }: Subject,
  lines: WrittenLines,
): Place {
  const names = finding?.field ?? fieldOfCode(finding?.code, input);
  // What is no name may be a secret, written where its field belongs.
  const odd = names.findIndex((name) => !isName(name));
  const shown = odd === -1 ? names : names.slice(0, odd);
  return {
    field: shown.join(".") || null,
    line: lines.lineOf(written, names),
  };
}

/** Where in an Input that is which a code is about. */
function fieldOfCode(
  code: string | undefined,
  input: Subject["input"],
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

/** The field that says which module it is. */
function sourceField({ type, from }: JsonObject): readonly string[] {
  if (!isUnset(from)) return ["module", "from"];
  if (type === "OCI") return ["module", "oci", "ref"];
  if (type === "HTTP") return ["module", "http", "url"];
  return type === "Path" ? ["module", "path"] : ["module"];
}

function isUnset(value: JsonValue | undefined): boolean {
  return (value ?? null) === null;
}
