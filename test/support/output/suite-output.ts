/** Records program output for the secret search in output-check.ts. */
import { openSync, writeSync } from "node:fs";
import { join } from "node:path";

/** The environment variable with the output directory. If it is unset, nothing is recorded. */
export const OUTPUT_DIR_VARIABLE = "SUITE_OUTPUT_DIR";
const TEST_FILE_VARIABLE = "SUITE_OUTPUT_TEST_FILE";

/**
 * The source of output: a child process, an in-memory Logger, an in-process command, or an HTTP
 * endpoint.
 */
export const OUTPUT_KINDS = ["process", "log", "command", "page"] as const;
export type OutputKind = (typeof OUTPUT_KINDS)[number];

/** The prefix of the line that names the test file of the following output. */
export const TEST_FILE_MARK = "\0test file: ";

const dir = process.env[OUTPUT_DIR_VARIABLE];

interface OpenFile {
  readonly fd: number;
  testFile: string;
}
const files = new Map<OutputKind, OpenFile>();

/** Attributes further output to a test file, including that of child processes. */
export function beginTestFile(path: string): void {
  process.env[TEST_FILE_VARIABLE] = path;
  recordOutput("process", "");
}

/** Records output synchronously, because vitest kills its workers at the end. */
export function recordOutput(
  kind: OutputKind,
  output: string | Uint8Array,
): void {
  if (dir === undefined) return;
  let file = files.get(kind);
  if (file === undefined) {
    const fd = openSync(join(dir, `${process.pid}.${kind}`), "a", 0o600);
    file = { fd, testFile: "" };
    files.set(kind, file);
  }
  const testFile = process.env[TEST_FILE_VARIABLE] ?? "";
  if (testFile !== file.testFile) {
    file.testFile = testFile;
    writeSync(file.fd, `\n${TEST_FILE_MARK}${testFile}\n`);
  }
  if (output.length === 0) return;
  const bytes = Buffer.from(output);
  writeSync(file.fd, bytes);
  // Separate this output from the next.
  if (bytes.at(-1) !== 0x0a) writeSync(file.fd, "\n");
}
