import { readFileSync } from "node:fs";

import { packageRoot } from "./package-root.js";

/** scripts/bundle.mjs defines it. It does not exist when the sources run unbundled. */
declare const BUNDLED_COMMIT: string | undefined;

/**
 * Identifies this build to an operator.
 *
 * INVARIANT: it is only reported. A module, cache key or peer message that contained it would make
 * every upgrade change digests and recompile all modules.
 */
export const buildInfo = {
  version: readVersion(),
  commit: typeof BUNDLED_COMMIT === "string" ? BUNDLED_COMMIT : "unknown",
} as const;

function readVersion(): string {
  const file = new URL("package.json", packageRoot);
  const manifest = JSON.parse(readFileSync(file, "utf8")) as {
    version: string;
  };
  return manifest.version;
}
