/**
 * A pod's HTTP client reads its proxy and CAs from environment variables. The runtime makes a
 * module's connections, so those variables have no effect, and a failure that they explain names them.
 */
import type { EnvVariable } from "../common/ports.js";
import { readProxyBypass } from "../util/proxies.js";

const CA_VARIABLE =
  /^(?:SSL_CERT_(?:FILE|DIR)|\w+_CA_BUNDLE|NODE_EXTRA_CA_CERTS)$/u;

/** Returns the variable that would have sent a pod's request for `url` through a proxy. */
export function proxyVariableFor(
  url: URL,
  env: readonly EnvVariable[],
): string | undefined {
  const values = Object.fromEntries(
    env.map(({ name, value }) => [name, value]),
  );
  if (readProxyBypass(values)(url)) return undefined;
  const pattern =
    url.protocol === "http:"
      ? /^(?:http|all)_proxy$/iu
      : /^(?:https|all)_proxy$/iu;
  return findVariable(pattern, env);
}

/** Returns the variable that would have added CAs in a pod. */
export function caVariable(env: readonly EnvVariable[]): string | undefined {
  return findVariable(CA_VARIABLE, env);
}

function findVariable(
  pattern: RegExp,
  env: readonly EnvVariable[],
): string | undefined {
  return env.find(({ name, value }) => value !== "" && pattern.test(name))
    ?.name;
}
