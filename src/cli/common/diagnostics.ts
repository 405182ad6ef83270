/** The warnings and notes of all commands. Those that preview a pipeline also have codes. */
import type { Print } from "./exit-code.js";
import { printOnce } from "./print-once.js";

/** The warning codes, which are documented in `docs/render.md`. */
export const WARNING_CODES = [
  "composition-mismatch",
  "config-from",
  "export-incomplete",
  "export-version",
  "field-ignored",
  "field-pruned",
  "field-undeclared",
  "file-empty",
  "integer-rounded",
  "module-source",
  "object-duplicate",
  "object-ignored",
  "output-partial",
  "owner-unknown",
  "request-invalid",
  "requirement-invalid",
  "requirement-refused",
  "requirement-unmatched",
  "resource-invalid",
  "resource-left-behind",
  "resource-missing",
  "resource-recreated",
  "resource-rejected",
  "results-dropped",
  "schema-missing",
  "scope-mismatch",
  "status-rejected",
  "step-invalid",
  "xr-invalid",
] as const;

export type WarningCode = (typeof WARNING_CODES)[number];

/** Something that a cluster would ignore or reject, or that makes the preview unreliable. */
export interface Warning<Code extends string = WarningCode> {
  readonly code: Code;
  /** One line, escaped. */
  readonly message: string;
  /** Set if it certainly keeps the XR from being synced. */
  readonly failure?: SyncFailure;
}

/** The part of a desired state that Crossplane or the API server rejects. */
export interface SyncFailure {
  /** The resources' names in the pipeline. Empty for the XR. */
  readonly resources: readonly string[];
  /** An empty path stands for the whole resource. */
  readonly fields: readonly string[];
  /** Whether Crossplane stops before it deletes or applies any resource. */
  readonly isBeforeApply: boolean;
}

/** Prints each distinct line once. */
export interface Diagnostics {
  readonly warn: (warning: Warning) => void;
  /** Prints information that needs no action, which `--fail-on-warning` ignores. */
  readonly note: Print;
  /** The codes of the warnings so far. */
  readonly codes: ReadonlySet<WarningCode>;
}

export function createDiagnostics(print: Print): Diagnostics {
  const printNew = printOnce(print);
  const codes = new Set<WarningCode>();
  return {
    warn({ code, message }) {
      codes.add(code);
      printNew(warningText(`${message} [${code}]`));
    },
    note: printNew,
    codes,
  };
}

/** Marks a line as a warning: something that the user should fix. */
export function warningText(message: string): string {
  return `warning: ${message}`;
}

/** Marks a line as information that needs no action. */
export function noteText(message: string): string {
  return `note: ${message}`;
}

/** Makes a warning of each message. */
export function withCode(
  code: WarningCode,
  messages: readonly string[],
): Warning[] {
  return messages.map((message) => ({ code, message }));
}
