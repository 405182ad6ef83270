import { existsSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";

/**
 * Makes a directory that is missing, parents too, closed to others. Throws what the operating system says.
 * Node's own recursive mkdir never returns where the system will not make a directory, as in /proc.
 */
export function makePrivateDirs(directory: string): void {
  if (existsSync(directory)) return;
  makePrivateDirs(dirname(directory));
  try {
    mkdirSync(directory, { mode: 0o700 });
  } catch (thrown) {
    // Another process may have made it meanwhile.
    if (!existsSync(directory)) throw thrown;
  }
}
