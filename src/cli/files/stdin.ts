/** The file name `-`, which means stdin. */
import { createReadStream } from "node:fs";

import { escaped } from "../../common/errors.js";
import { FileError } from "./error.js";

export const STDIN = "-";

const opened = new WeakSet<object>();

/** A file's name in reports. */
export function nameOfFile(location: string): string {
  return location === STDIN ? "<stdin>" : location;
}

/** A file's name, escaped for a message. */
export function fileLabel(location: string): string {
  return escaped(nameOfFile(location), 4096);
}

/** @throws FileError file-invalid if stdin was read before, because it would now seem empty */
export function openInput(location: string): AsyncIterable<Uint8Array> {
  if (location !== STDIN) return createReadStream(location);
  if (opened.has(process.stdin)) throw secondStdinError();
  opened.add(process.stdin);
  return process.stdin;
}

/**
 * Refuses a second `-` before a command starts to report on each file.
 * @throws FileError file-invalid
 */
export function refuseSecondStdin(locations: readonly string[]): void {
  if (locations.indexOf(STDIN) !== locations.lastIndexOf(STDIN))
    throw secondStdinError();
}

/**
 * Refuses `-` for a flag that rereads or rewrites its files.
 * @throws FileError file-invalid
 */
export function refuseStdin(flag: string, locations: readonly string[]): void {
  if (!locations.includes(STDIN)) return;
  throw new FileError(
    "file-invalid",
    `${flag}: expected a file, got stdin (-): save the input to a file`,
  );
}

function secondStdinError(): FileError {
  return new FileError("file-invalid", "stdin (-) can be read only once");
}
