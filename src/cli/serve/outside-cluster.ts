import ipaddr from "ipaddr.js";

import type { Environment } from "../../config/config.js";
import type { FlagName } from "../../config/flags.js";
import type { ListenAddress } from "../../function/index.js";
import type { Settings } from "../../runtime/settings.js";
import { findUserCache, type UserCache } from "../../runtime/user-cache.js";

/**
 * Whether `serve` runs in a pod. Outside a pod it uses defaults that suit a developer's machine,
 * unless flags override them.
 */
function isInCluster(env: Environment): boolean {
  return (env["KUBERNETES_SERVICE_HOST"] ?? "") !== "";
}

/**
 * Returns the user cache that `serve` shares with the other commands, or null if it uses its own
 * --cache-dir.
 */
export async function sharedCacheOf(
  { isGiven, trustCacheDir }: Settings,
  env: Environment,
): Promise<UserCache | null> {
  const hasOwn =
    trustCacheDir || isGiven("cache-dir") || isGiven("artifact-key-file");
  return hasOwn || isInCluster(env) ? null : await findUserCache(env);
}

/** The listen addresses of the metrics and health endpoints. Null disables an endpoint. */
export interface EndpointAddresses {
  readonly metrics: ListenAddress | null;
  readonly health: ListenAddress | null;
}

/**
 * An insecure server on a loopback address outside a cluster also binds its HTTP endpoints to
 * loopback, and falls back to free ports. Explicit address flags take precedence.
 */
export function endpointAddressesOf(
  config: Settings,
  env: Environment,
): EndpointAddresses {
  const { healthAddress, insecure, isGiven, metricsAddress } = config;
  const { host } = config.address;
  const isLocalOnly =
    insecure && host !== null && isLoopback(host) && !isInCluster(env);
  const addressFor = (
    flag: FlagName,
    address: ListenAddress | null,
  ): ListenAddress | null =>
    !isLocalOnly || address === null || isGiven(flag)
      ? address
      : { host, port: address.port, orFreePort: true };
  return {
    metrics: addressFor("metrics-address", metricsAddress),
    health: addressFor("health-address", healthAddress),
  };
}

function isLoopback(host: string): boolean {
  if (host.toLowerCase() === "localhost") return true;
  return ipaddr.isValid(host) && ipaddr.process(host).range() === "loopback";
}
