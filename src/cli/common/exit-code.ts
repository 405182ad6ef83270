import { WasmFunctionError } from "../../common/errors.js";
import { RenderError } from "../crossplane/error.js";
import { failureText } from "./error-text.js";

/** 0 = success, 1 = the module or its manifest is refused, 2 = any other error. */
export type ExitCode = 0 | 1 | 2;

/** Prints one line of progress or diagnostics to stderr. */
export type Print = (line: string) => void;

/**
 * @param command the prefix of each line, such as `module push`
 * @param redact applied to each line
 */
export function stderrPrinter(
  command: string,
  redact = (line: string): string => line,
): Print {
  return (line) => {
    process.stderr.write(`${command}: ${redact(line)}\n`);
  };
}

/**
 * Runs a command's work and prints any error as one line on stderr. Never throws.
 * @param command the prefix of each line, such as `module push`
 * @param redact applied to each line
 */
export async function withExitCode(
  command: string,
  work: (print: Print) => Promise<void>,
  redact?: (line: string) => string,
): Promise<ExitCode> {
  const print = stderrPrinter(command, redact);
  try {
    await work(print);
    return 0;
  } catch (thrown) {
    print(failureText(thrown));
    return exitCodeOf(thrown);
  }
}

/**
 * Like {@link withExitCode}, but `work` returns the exit code. Any thrown error gives exit code 2.
 */
export async function runCommandWithExitCode(
  command: string,
  work: (print: Print) => Promise<ExitCode>,
): Promise<ExitCode> {
  let code: ExitCode = 2;
  await withExitCode(command, async (print) => {
    code = await work(print);
  });
  return code;
}

export function exitCodeOf(thrown: unknown): ExitCode {
  const isFailedCheck =
    thrown instanceof RenderError &&
    ["resource-deleted", "warning-found"].includes(thrown.code);
  return isFailedCheck || isRefusal(thrown) ? 1 : 2;
}

/**
 * Whether a runtime with the same flags would always refuse the module. It compares names, because
 * importing the error classes would load the whole runtime in every command.
 */
function isRefusal(thrown: unknown): boolean {
  if (!(thrown instanceof WasmFunctionError)) return false;
  const { code, name } = thrown as WasmFunctionError<string>;
  switch (name) {
    case "AdmissionError":
      return true;
    case "EngineError":
      return ["module-invalid", "compile-failed"].includes(code);
    case "LoaderError":
      return ["artifact-invalid", "module-empty", "module-too-large"].includes(
        code,
      );
    default:
      return false;
  }
}
