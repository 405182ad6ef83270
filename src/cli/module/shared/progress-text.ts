import type { PushProgress } from "../../../loader/index.js";
import { noteText } from "../../common/diagnostics.js";

/** Formats a push progress event as one line. */
export function progressText({
  kind,
  digest,
  sizeBytes,
}: PushProgress): string {
  if (kind === "manifest-withheld")
    return noteText(
      `the registry has ${digest}, but withholds it (HTTP 412), probably until it is signed, so the push could not verify it or its tag. Sign it before you use it`,
    );
  const [what, done] = {
    "blob-exists": ["blob", "already exists"],
    "blob-pushed": ["blob", "pushed"],
    "manifest-exists": ["artifact", "and its tag already exist"],
    "manifest-pushed": ["artifact", "pushed"],
  }[kind] as [string, string];
  return `${what} ${digest} (${sizeBytes} bytes) ${done}`;
}
