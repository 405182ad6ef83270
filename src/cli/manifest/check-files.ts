import { PresenceError } from "../../admission/signed-manifests/index.js";
import { errorText, escaped, WasmFunctionError } from "../../common/errors.js";
import { nameOfFile, refuseSecondStdin } from "../files/stdin.js";
import { readBytes } from "./files.js";
import { type FileVerdict, type Format, verdictLine } from "./report.js";
import type { ExitCode } from "../common/exit-code.js";

/** The result for a file that is not refused. */
export type CheckResult = Omit<FileVerdict, "code" | "file" | "message">;

/** The default report fields for a file that has not been parsed. */
export const emptyFields = {
  binding: null,
  generation: null,
  digest: null,
  keyId: null,
} as const;

/**
 * Checks files in order and prints a result for each. An unreadable file does not stop the others.
 * Never rejects.
 * @param command the prefix of error lines, such as `verify`
 */
export async function checkFiles(
  command: string,
  locations: readonly string[],
  format: Format,
  check: (bytes: Uint8Array) => CheckResult | Promise<CheckResult>,
): Promise<ExitCode> {
  try {
    refuseSecondStdin(locations);
  } catch (thrown) {
    return fail(command, thrown);
  }
  let worst: ExitCode = 0;
  for (const location of locations) {
    const file = nameOfFile(location);
    try {
      const result = await check(await readBytes(location));
      const verdict = { file, code: null, message: null, ...result };
      process.stdout.write(verdictLine(verdict, format));
    } catch (thrown) {
      if (thrown instanceof PresenceError) {
        const { code, message } = thrown;
        const refusal = { file, verdict: "refused", code, message } as const;
        process.stdout.write(
          verdictLine({ ...refusal, ...emptyFields }, format),
        );
      } else fail(command, thrown);
      worst = Math.max(worst, exitCodeOf(thrown)) as ExitCode;
    }
  }
  return worst;
}

/** Prints an error as one line on stderr and returns its exit code. */
export function fail(command: string, thrown: unknown): ExitCode {
  const isEscaped = thrown instanceof WasmFunctionError;
  const text = isEscaped ? errorText(thrown) : escaped(errorText(thrown), 1000);
  process.stderr.write(`manifest ${command}: ${text}\n`);
  return exitCodeOf(thrown);
}

function exitCodeOf(thrown: unknown): 1 | 2 {
  const isRefusal =
    thrown instanceof PresenceError &&
    thrown.code !== "applied-unusable" &&
    thrown.code !== "keys-invalid";
  return isRefusal ? 1 : 2;
}
