import { parseArgs } from "node:util";

import { XpkgError } from "./xpkg-error.mjs";

/**
 * Runs a script, or prints its usage for `--help`. It prints an XpkgError and exits with 1, or a
 * usage error and exits with 2.
 *
 * @template {import("node:util").ParseArgsConfig} C
 * @param {string} usage
 * @param {C} config
 * @param {(parsed: ReturnType<typeof parseArgs<C>>) => void | Promise<void>} work throws UsageError
 *   or XpkgError
 * @returns {Promise<void>}
 */
export async function runScript(usage, config, work) {
  try {
    if (asksForHelp(config)) console.log(`usage: ${usage}`);
    else await work(parseArgs(config));
  } catch (thrown) {
    if (thrown instanceof XpkgError) {
      console.error(thrown.message);
      process.exitCode = 1;
    } else if (isUsageError(thrown)) {
      console.error(`${thrown.message}\nusage: ${usage}`);
      process.exitCode = 2;
    } else {
      throw thrown;
    }
  }
}

/** An invalid command line. */
export class UsageError extends Error {
  /** @override */
  name = "UsageError";
}

/**
 * @param {import("node:util").ParseArgsConfig} config
 * @returns {boolean}
 */
function asksForHelp({ options }) {
  // Lenient parsing lets --help work beside invalid arguments.
  const { values } = parseArgs({
    strict: false,
    options: { ...options, help: { type: "boolean", short: "h" } },
  });
  return values["help"] === true;
}

/**
 * @param {unknown} thrown
 * @returns {thrown is Error}
 */
function isUsageError(thrown) {
  return (
    thrown instanceof UsageError ||
    (thrown instanceof Error &&
      "code" in thrown &&
      String(thrown.code).startsWith("ERR_PARSE_ARGS_"))
  );
}
