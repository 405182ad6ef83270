import { escaped } from "../../common/errors.js";
import { jsonLine } from "../common/json-line.js";

/** What is told of one file. */
export interface FileVerdict {
  readonly file: string;
  readonly verdict: "accept" | "refused" | "replay" | "valid";
  /** Why it is refused; null otherwise. */
  readonly code: string | null;
  readonly message: string | null;
  readonly binding: string | null;
  readonly generation: bigint | null;
  readonly digest: string | null;
  /** Whose signature holds; null where nobody looked. */
  readonly keyId: string | null;
}

export type Format = "json" | "text";

const maxNameChars = 4096;

/** A line of a report; `docs/signed-module-manifests.md` promises the fields of JSON. */
export function verdictLine(verdict: FileVerdict, format: Format): string {
  const { file, generation } = verdict;
  if (format === "json") {
    return jsonLine({
      ...verdict,
      // It may be more than a number holds.
      generation: generation === null ? null : String(generation),
    });
  }
  return `${escaped(file, maxNameChars)}: ${outcomeOf(verdict)}\n`;
}

function outcomeOf(verdict: FileVerdict): string {
  const { binding, code, digest, generation, keyId, message } = verdict;
  if (verdict.verdict === "refused")
    return `refused [${String(code)}]: ${String(message)}`;
  const details = [
    ...(binding === null ? [] : [escaped(binding)]),
    ...(generation === null ? [] : [`generation ${String(generation)}`]),
    ...(digest === null ? [] : [digest]),
    ...(keyId === null ? [] : [`key ${escaped(keyId)}`]),
  ];
  return details.length === 0
    ? verdict.verdict
    : `${verdict.verdict} (${details.join(", ")})`;
}
