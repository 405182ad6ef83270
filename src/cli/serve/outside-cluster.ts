import ipaddr from "ipaddr.js";

import type { Environment } from "../../config/config.js";
import type { FlagName } from "../../config/flags.js";
import type { ListenAddress } from "../../function/index.js";
import type { Settings } from "../../runtime/settings.js";
import { findUserCache, type UserCache } from "../../runtime/user-cache.js";

/**
 * Whether `serve` runs in a pod. Elsewhere it is on somebody's own machine, and does what suits that as long
 * as no flag says what to do.
 */
function isInCluster(env: Environment): boolean {
  return (env["KUBERNETES_SERVICE_HOST"] ?? "") !== "";
}

/** The cache that it shares with the user's commands; `null` = it has its own, in --cache-dir. */
export async function sharedCacheOf(
  { isGiven, trustCacheDir }: Settings,
  env: Environment,
): Promise<UserCache | null> {
  const hasOwn =
    trustCacheDir || isGiven("cache-dir") || isGiven("artifact-key-file");
  return hasOwn || isInCluster(env) ? null : await findUserCache(env);
}

/** Where metrics and health are served; `null` = nowhere. */
export interface PageAddresses {
  readonly metrics: ListenAddress | null;
  readonly health: ListenAddress | null;
}

/**
 * Whoever serves to this machine alone, and without TLS, wants no pages for others, nor to find a port for
 * each.
 */
export function pageAddressesOf(
  config: Settings,
  env: Environment,
): PageAddresses {
  const { healthAddress, insecure, isGiven, metricsAddress } = config;
  const { host } = config.address;
  const isForUs =
    insecure && host !== null && isLoopback(host) && !isInCluster(env);
  const place = (
    flag: FlagName,
    address: ListenAddress | null,
  ): ListenAddress | null =>
    !isForUs || address === null || isGiven(flag)
      ? address
      : { host, port: address.port, orFreePort: true };
  return {
    metrics: place("metrics-address", metricsAddress),
    health: place("health-address", healthAddress),
  };
}

function isLoopback(host: string): boolean {
  if (host.toLowerCase() === "localhost") return true;
  return ipaddr.isValid(host) && ipaddr.process(host).range() === "loopback";
}
