import {
  closeSync,
  constants,
  fstatSync,
  openSync,
  readFileSync,
} from "node:fs";
import { type FileHandle, open } from "node:fs/promises";

/** O_NONBLOCK keeps `open` from blocking on a FIFO that has no writer. */
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK;

/**
 * Reads a regular file of at most `maxBytes`. Devices are refused, because they can be endless.
 * @throws Error whose message omits the file name; the caller adds it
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
    // A truncated policy could allow more, because a trailing `forbid` would be missing.
    if (bytes.length !== size || (await handle.stat()).size !== size)
      throw new Error("the file changed while it was being read");
    return bytes;
  } finally {
    await handle.close();
  }
}

/**
 * Blocking variant of {@link readBoundedFile}, for flag parsing.
 * @throws Error whose message includes the file name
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

/** Reads up to `maxBytes` from the start of an open file. */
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
