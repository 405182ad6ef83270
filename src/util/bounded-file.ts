import {
  closeSync,
  constants,
  fstatSync,
  openSync,
  readFileSync,
} from "node:fs";
import { type FileHandle, open } from "node:fs/promises";

/** Never waits for a FIFO's writer. */
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK;

/**
 * The whole of a regular file that somebody names, and not of a device, which has no end.
 * @throws Error that says what is wrong with it; whoever catches it names the file
 */
export async function readBoundedFile(
  file: string,
  maxBytes: number,
): Promise<Buffer> {
  const handle = await open(file, OPEN_FLAGS);
  try {
    const stats = await handle.stat();
    if (!stats.isFile()) throw new Error("expected a regular file");
    const { size } = stats;
    if (size > maxBytes)
      throw new Error(`expected at most ${maxBytes} bytes, got ${size}`);
    const bytes = await readUpTo(handle, size + 1);
    // Half a policy may be a wider one: a `forbid` at its end would be missing.
    if (bytes.length !== size || (await handle.stat()).size !== size)
      throw new Error("the file changed while it was being read");
    return bytes;
  } finally {
    await handle.close();
  }
}

/**
 * The same at once, for who reads flags.
 * @throws Error that says what is wrong with it, and names the file
 */
export function readBoundedFileSync(file: string, maxBytes: number): Buffer {
  const descriptor = openSync(file, OPEN_FLAGS);
  try {
    const stats = fstatSync(descriptor);
    if (!stats.isFile())
      throw new Error(`expected a regular file, got ${file}`);
    if (stats.size > maxBytes) {
      throw new Error(
        `expected at most ${maxBytes} bytes in ${file}, got ${stats.size}`,
      );
    }
    return readFileSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** An open file from its beginning, and no more than `maxBytes` of it. */
export async function readUpTo(
  file: FileHandle,
  maxBytes: number,
): Promise<Buffer> {
  const buffer = Buffer.alloc(maxBytes);
  let length = 0;
  while (length < maxBytes) {
    const { bytesRead } = await file.read(
      buffer,
      length,
      maxBytes - length,
      length,
    );
    if (bytesRead === 0) break;
    length += bytesRead;
  }
  return buffer.subarray(0, length);
}
