import { PresenceError } from "../../admission/signed-manifests/index.js";
import { errorText, escaped, WasmFunctionError } from "../../common/errors.js";
import { refuseSecondStdin } from "../files/text.js";
import { nameOf, readBytes } from "./files.js";
import { type FileVerdict, type Format, verdictLine } from "./report.js";

/** 0 all good, 1 one is refused, 2 anything else. */
export type ExitCode = 0 | 1 | 2;

/** What is found out of a file that is not refused. */
export type Judgement = Omit<FileVerdict, "code" | "file" | "message">;

/** What a command knows of a file that it has not looked into. */
export const nothingKnown = {
  binding: null,
  generation: null,
  digest: null,
  keyId: null,
} as const;

/**
 * Judges files one after the other and reports on each; one that cannot be read says nothing about the
 * next. Never rejects.
 * @param command what its lines begin with, such as `verify`
 */
export async function judgeFiles(
  command: string,
  locations: readonly string[],
  format: Format,
  stdin: () => AsyncIterable<Uint8Array>,
  judge: (bytes: Uint8Array) => Judgement | Promise<Judgement>,
): Promise<ExitCode> {
  try {
    refuseSecondStdin(locations);
  } catch (thrown) {
    return fail(command, thrown);
  }
  let worst: ExitCode = 0;
  for (const location of locations) {
    const file = nameOf(location);
    try {
      const judgement = await judge(await readBytes(location, stdin));
      const verdict = { file, code: null, message: null, ...judgement };
      process.stdout.write(verdictLine(verdict, format));
    } catch (thrown) {
      if (thrown instanceof PresenceError) {
        const { code, message } = thrown;
        const refusal = { file, verdict: "refused", code, message } as const;
        process.stdout.write(
          verdictLine({ ...refusal, ...nothingKnown }, format),
        );
      } else fail(command, thrown);
      worst = Math.max(worst, exitCodeOf(thrown)) as ExitCode;
    }
  }
  return worst;
}

/** Says in one line on the standard error why a command ends. */
export function fail(command: string, thrown: unknown): ExitCode {
  const isOurs = thrown instanceof WasmFunctionError;
  const text = isOurs ? errorText(thrown) : escaped(errorText(thrown), 1000);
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
