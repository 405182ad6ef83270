import { PresenceError } from "../../admission/signed-manifests/index.js";
import { errorText, escaped, WasmFunctionError } from "../../common/errors.js";
import { asUtf8 } from "../../util/formats/utf8.js";
import { nameOfFile, openInput, refuseSecondStdin } from "../files/stdin.js";
import { readStreamBytes } from "../files/text.js";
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
 * @param command the prefix of error lines, such as `verify`
 * @throws FileError file-invalid if stdin is named twice
 */
export async function checkFiles(
  command: string,
  locations: readonly string[],
  format: Format,
  check: (bytes: Uint8Array) => CheckResult | Promise<CheckResult>,
): Promise<ExitCode> {
  refuseSecondStdin(locations);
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

/** Maximum size of a signed manifest file. */
const maxBytes = 3 * 1024 * 1024;

/**
 * Reads a file, or stdin for `-`, as UTF-8 bytes.
 * @throws FileError file-unreadable
 */
export async function readBytes(location: string): Promise<Buffer> {
  const stream = openInput(location);
  const bytes = await readStreamBytes(stream, maxBytes, nameOfFile(location));
  // Do not convert truncated input: it could fail with an encoding error instead of the size error.
  return bytes.length > maxBytes ? bytes : asUtf8(bytes);
}

/** Runs a command's work, prints any error, and sets `process.exitCode`. */
export async function runCommand(
  command: string,
  work: () => Promise<ExitCode>,
): Promise<void> {
  process.exitCode = await work().catch((thrown: unknown) =>
    fail(command, thrown),
  );
}

/** Prints an error as one line on stderr and returns its exit code. */
function fail(command: string, thrown: unknown): ExitCode {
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
