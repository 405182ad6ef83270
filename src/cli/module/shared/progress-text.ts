import type { PushProgress } from "../../../loader/index.js";

/** What is said of a step of publishing. */
export function progressText({
  kind,
  digest,
  sizeBytes,
}: PushProgress): string {
  const [what, done] = {
    "blob-exists": ["blob", "is there already"],
    "blob-pushed": ["blob", "pushed"],
    "manifest-exists": ["artifact", "is there already, and so is its tag"],
    "manifest-pushed": ["artifact", "pushed"],
  }[kind] as [string, string];
  return `${what} ${digest} (${sizeBytes} bytes) ${done}`;
}
