import { FileError } from "./error.js";

/**
 * Runs `read` and prefixes any FileError with the flag that names the file.
 * @throws the error of `read`
 */
export async function withFlagPrefix<T>(
  flag: string,
  read: () => Promise<T>,
): Promise<T> {
  try {
    return await read();
  } catch (thrown) {
    if (!(thrown instanceof FileError)) throw thrown;
    const { cause, code, message } = thrown;
    throw new FileError(code, `${flag}: ${message}`, { cause });
  }
}
