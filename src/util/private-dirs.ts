import { existsSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";

/**
 * Creates a directory and its missing parents with mode 0700. Throws system errors. Node's
 * recursive mkdir is not used because it loops forever where directories cannot be created, such as
 * in /proc.
 */
export function makePrivateDirs(directory: string): void {
  if (existsSync(directory)) return;
  makePrivateDirs(dirname(directory));
  try {
    mkdirSync(directory, { mode: 0o700 });
  } catch (thrown) {
    // Another process may have created it concurrently.
    if (!existsSync(directory)) throw thrown;
  }
}

/** The fix for a cache subdirectory that another user owns. NFS may map all writers to one user. */
export function ownerRemedy(uid: number): string {
  return `run as user ${uid} (runAsUser in a pod), or use an empty volume that preserves file owners`;
}
