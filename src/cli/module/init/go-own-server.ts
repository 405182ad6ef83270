/**
 * A module cannot run a Go `main` that starts its own gRPC server. Such a server is never plain: any
 * line may set up the function, so the author must save the entry point.
 */
import { join, posix } from "node:path";

import { printable } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { shownPath } from "../shared/project-files.js";
import { IncompleteEntryError } from "./conversion.js";
import { GO_SDK, isInMainPackage, MODULE_FILE } from "./go-main.js";
import { bodyAt, withoutLiterals } from "./go-source.js";

export interface MainPackage {
  /** The directory of go.mod. All other paths are relative to it. */
  readonly root: string;
  readonly folder: string;
  /** The sources of the whole Go module. */
  readonly sources: ReadonlyMap<string, string>;
}

const MAX_LINE_CHARS = 200;
const ONLY_CLOSES = /^[\s)\]},]*$/u;
const NO_FUNCTION = "nil /* TODO: create the function */";

/**
 * Returns the error that lists the lines of `main`, and prints the entry point to save.
 * @param render returns that file, given the comment lines and the function's expression
 * @throws FileError file-invalid
 */
export function ownServerError(
  main: MainPackage,
  render: (comments: string, value: string) => string,
): IncompleteEntryError {
  const lines = linesOfMain(main);
  const comments = lines.map((line) => `\t// ${line}\n`).join("");
  const path = posix.join(main.folder, MODULE_FILE);
  const file = shownPath(join(main.root, path));
  const rename = main.sources.has(path)
    ? `Rename the existing ${MODULE_FILE} first. `
    : "";
  return new IncompleteEntryError(
    `the module does not run a main that starts its own gRPC server: save an entry point as ${file}, or call the SDK's Serve`,
    `the module does not run the gRPC server, and main starts its own instead of calling the SDK's Serve:
${lines.map((line) => `  ${line}\n`).join("")}Repeat in ${MODULE_FILE} what the function needs of these lines, and of the code that they call. That includes any log redaction, because nothing compares a saved file with the server. ${rename}Save this as ${file}:

${render(comments, instantiation(main) ?? NO_FUNCTION)}`,
  );
}

/** The lines of `func main` that have code, as `file:line: text`. Each is safe in a line comment. */
export function linesOfMain(main: MainPackage): string[] {
  return filesOf(main).flatMap(([file, text]) => {
    const code = withoutLiterals(text);
    const match = /^func main\([^{]*\{?/mu.exec(code);
    if (match === null) return [];
    const start = match.index + match[0].length;
    const end = start + bodyAt(code, start).length;
    const lineAt = (offset: number): number =>
      code.slice(0, offset).split("\n").length;
    const [first, last] = [lineAt(match.index), lineAt(end)];
    const codeLines = code.split("\n");
    return text.split("\n").flatMap((line, index) => {
      const number = index + 1;
      if (number < first || number > last) return [];
      if (ONLY_CLOSES.test(codeLines[index] ?? "")) return [];
      return `${shownPath(file)}:${number}: ${printable(line.trim(), MAX_LINE_CHARS)}`;
    });
  });
}

/**
 * The expression that creates the function, or null if the main package does not declare its type.
 * @throws FileError file-invalid
 */
export function instantiation(main: MainPackage): string | null {
  for (const [file, text] of filesOf(main)) {
    const code = withoutLiterals(text);
    for (const match of code.matchAll(/^type (\w+) struct \{/gmu)) {
      const fields = bodyAt(code, match.index + match[0].length);
      if (!/\bUnimplementedFunctionRunnerServiceServer\b/u.test(fields))
        continue;
      requireV1(join(main.root, file), text);
      const hasLog = /^\s*log\s+logging\.Logger\b/mu.test(fields);
      return `&${match[1]}{${hasLog ? "log: wasmfn.Logger()" : ""}}`;
    }
  }
  return null;
}

function filesOf({ folder, sources }: MainPackage): [string, string][] {
  return [...sources].filter(
    ([file, text]) => posix.dirname(file) === folder && isInMainPackage(text),
  );
}

function requireV1(file: string, text: string): void {
  const imports = (version: string): boolean =>
    text.includes(`"${GO_SDK}/proto/${version}"`);
  if (imports("v1beta1") && !imports("v1"))
    throw new FileError(
      "file-invalid",
      `${file}: expected a function of ${GO_SDK}/proto/v1, got proto/v1beta1: change that import, because the messages are the same`,
    );
}
