import { escaped } from "../../common/errors.js";
import { jsonLine } from "../common/json-line.js";

/** The reported result for one file. */
export interface FileVerdict {
  readonly file: string;
  readonly verdict: "accept" | "refused" | "replay" | "valid";
  /** The error code if the file is refused, otherwise null. */
  readonly code: string | null;
  readonly message: string | null;
  readonly binding: string | null;
  readonly generation: bigint | null;
  readonly digest: string | null;
  /** The key that verified the signature, or null if the signature was not checked. */
  readonly keyId: string | null;
}

export type Format = "json" | "text";

const maxNameChars = 4096;

/**
 * Formats one report line. The JSON fields are a public interface, documented in
 * `docs/signed-module-manifests.md`.
 */
export function verdictLine(verdict: FileVerdict, format: Format): string {
  const { file, generation } = verdict;
  if (format === "json") {
    return jsonLine({
      ...verdict,
      // A generation may exceed the safe integer range.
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
