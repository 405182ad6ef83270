import { WasmFunctionError } from "../../common/errors.js";

/** Why a command cannot use an input file. */
export type FileErrorCode =
  /** A file or directory that cannot be read. */
  | "file-unreadable"
  /** A file with invalid content: bad YAML, the wrong kind or a missing field. */
  | "file-invalid";

/** Thrown by `src/cli/files/`, and by commands that find invalid content in a file. */
export class FileError extends WasmFunctionError<FileErrorCode> {
  override readonly name = "FileError";
}

/** Returns the result of `read`, or null if it throws a FileError. */
export function unlessInvalid<T>(read: () => T): T | null {
  try {
    return read();
  } catch (thrown) {
    if (thrown instanceof FileError) return null;
    throw thrown;
  }
}
