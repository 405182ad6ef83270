import type { PushProgress } from "../../../loader/index.js";

/** Formats a push progress event as one line. */
export function progressText({
  kind,
  digest,
  sizeBytes,
}: PushProgress): string {
  const [what, done] = {
    "blob-exists": ["blob", "already exists"],
    "blob-pushed": ["blob", "pushed"],
    "manifest-exists": ["artifact", "and its tag already exist"],
    "manifest-pushed": ["artifact", "pushed"],
  }[kind] as [string, string];
  return `${what} ${digest} (${sizeBytes} bytes) ${done}`;
}
