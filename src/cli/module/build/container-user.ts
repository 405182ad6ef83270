/**
 * A numeric user without a password file entry, as in `docker run --user`, has no home directory.
 * Container runtimes then set HOME to `/`, where the toolchains cannot create their caches.
 */
import { existsSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";

import type { Environment } from "../../../config/config.js";

/** The variables that move the toolchains' caches, with their defaults below HOME. */
const CACHE_DIRS = {
  CARGO_HOME: ".cargo",
  GOPATH: "go",
  npm_config_cache: ".npm",
  XDG_CACHE_HOME: ".cache",
  XDG_DATA_HOME: ".local/share",
};

export function lacksHome({ HOME }: Environment): boolean {
  if (HOME) return HOME === "/";
  try {
    return userInfo().homedir === "";
  } catch {
    return true;
  }
}

/** Moves each cache below `directory`, unless the user has chosen a location or mounted the default. */
export function withCachesIn(directory: string, env: Environment): Environment {
  const moved: Record<string, string> = {};
  for (const [name, path] of Object.entries(CACHE_DIRS)) {
    const byDefault = join("/", path);
    // npm reads its variable in either case, and `npm run` exports the default.
    const location = env[name.toUpperCase()] ?? env[name] ?? byDefault;
    if (location === byDefault && !existsSync(byDefault))
      moved[name] = join(directory, path);
  }
  // Go otherwise makes its modules read-only, which would prevent their deletion.
  if ("GOPATH" in moved)
    moved["GOFLAGS"] = `${env["GOFLAGS"] ?? ""} -modcacherw`.trim();
  return { ...env, ...moved, HOME: "/" };
}
