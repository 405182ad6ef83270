import { FileError } from "../../files/error.js";
import type { NewFile } from "./template.js";

/** A folder holds something other than a function, such as a shared library. */
export class NoFunctionError extends FileError {
  constructor(message: string) {
    super("file-invalid", message);
  }
}

/** The function's server is not plain, so its author must save the entry point. */
export class IncompleteEntryError extends FileError {
  /** The remedy, with the file to complete. An error message is printed on one line, so it cannot have a file. */
  readonly remedy: string;

  constructor(message: string, remedy: string) {
    super("file-invalid", message);
    this.remedy = remedy;
  }
}

/** The alternative for a project that cannot take a copy of the adapter. */
export const BUILD_ADVICE =
  "run `function-wasm module build` instead, which adds no files";

/** The files that an existing function needs to become a module, besides the adapter's sources. */
export interface Additions {
  /** Derived from the project. The name in an existing module manifest takes precedence. */
  readonly name: string;
  /** Only files that do not exist yet. */
  readonly files: readonly NewFile[];
  /** Printed to stderr, one line each. */
  readonly notes?: readonly string[];
}

/** Converts a function that uses one language's official SDK. No existing file is edited. */
export interface Conversion {
  /** A folder with one of these files holds a project in this language. */
  readonly markers: readonly string[];
  /** @throws FileError when the project has no function, or cannot be read */
  readonly additions: (folder: string) => Promise<Additions>;
}
