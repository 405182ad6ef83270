import {
  createRuntime,
  type Runtime,
  type RuntimeHost,
} from "../../runtime/create.js";
import {
  type CliOptions,
  cliProfile,
  WORKLOADS,
} from "../../runtime/profiles.js";
import type { Settings } from "../../runtime/settings.js";
import {
  findUserCache,
  openTemporaryCache,
  openUserCache,
} from "../../runtime/user-cache.js";
import { printOnce } from "./print-once.js";
import type { Print } from "./exit-code.js";
import { logPrinter, moduleLogger } from "./guest-log.js";

interface CommandOptions extends Omit<CliOptions, "cache"> {
  /**
   * The cache to use unless `--cache-dir` is given. A temporary cache is removed when the runtime
   * closes.
   */
  readonly cache: "temporary" | "user" | "none";
}

/** Creates a command's runtime. The caller closes it. */
export async function openRuntime(
  settings: Settings,
  host: RuntimeHost,
  options: CommandOptions,
): Promise<Runtime> {
  const cache =
    options.cache === "none" || settings.isGiven("cache-dir")
      ? null
      : options.cache === "user"
        ? await openUserCache(host.env, host.clock, host.warn)
        : await openTemporaryCache();
  const engine = {
    ...(options.cache === "user" &&
      cache === null &&
      (await userKeyForCacheDir(settings, host))),
    ...options.engine,
  };
  const profile = cliProfile(settings, { ...options, cache, engine });
  return await createRuntime(settings, profile, host);
}

/** Creates the runtime of a command that runs a module a few times and prints its progress. */
export function openRunRuntime(
  settings: Settings,
  host: RuntimeHost,
  print: Print,
  options: Omit<CliOptions, "cache"> = {},
): Promise<Runtime> {
  const printNew = printOnce(print);
  const remedy = settings.isGiven("compiled-code-public-key")
    ? "no key of --compiled-code-public-key has signed it"
    : "no key was given: pass --compiled-code-public-key to skip the compile";
  return openRuntime(settings, host, {
    cache: "user",
    logger: moduleLogger(logPrinter(print, settings)),
    audit: ({ message }) =>
      printNew(`--signed-manifests=enforce would refuse it: ${message}`),
    ...options,
    engine: {
      ...(options.engine ?? WORKLOADS.fewRuns),
      onUntrustedCode: (module) =>
        printNew(`${module} has precompiled code, but ${remedy}`),
    },
  });
}

/**
 * Authenticates the compiled code in `--cache-dir` with the key of the user's cache, unless a flag
 * specifies how. With a random key, every command would compile again.
 */
async function userKeyForCacheDir(
  settings: Settings,
  host: RuntimeHost,
): Promise<{ readonly artifactKey: Uint8Array } | null> {
  if (settings.artifactKeyFile !== null || settings.trustCacheDir) return null;
  const cache = await findUserCache(host.env, host.warn);
  return cache && { artifactKey: cache.artifactKey };
}
