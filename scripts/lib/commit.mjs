import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import path from "node:path";

/** Specifies the commit where Git cannot, as in the Dockerfile's build context. */
export const COMMIT_VARIABLE = "FUNCTION_WASM_COMMIT";

/**
 * Returns the commit that a build of `root` reports. Uncommitted changes do not affect it.
 *
 * @param {string} root the clone, or its files without Git
 * @param {Record<string, string | undefined>} env
 * @returns {string} the value of COMMIT_VARIABLE, or else the hash of HEAD, or else `unknown`
 */
export function sourceCommit(root, env) {
  const specified = env[COMMIT_VARIABLE] ?? "";
  if (specified !== "") return specified;
  return headOf(root) ?? "unknown";
}

/**
 * @param {string} root
 * @returns {string | null} null outside a clone, or if Git fails
 */
function headOf(root) {
  // The sources may be inside another project's repository.
  if (!existsSync(path.join(root, ".git"))) return null;
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD"], {
    cwd: root,
    encoding: "utf8",
  });
  return status === 0 ? stdout.trim() : null;
}
