import { allowsPlainHttp } from "./host.js";

/** The operator's per-registry TLS and authentication settings. */
export interface SchemeOptions {
  /** `--insecure-registry`: entries of `host:port`, or `host` to match every port. */
  readonly insecureHosts: readonly string[];
  /** `--registry-ca`: CAs by `host` or `host:port`. These registries always use TLS. */
  readonly registryCas: ReadonlyMap<string, string>;
  /**
   * `--registry-token-server`: for each registry, the token server that may receive its credential.
   */
  readonly tokenServers: ReadonlyMap<string, string>;
}

/**
 * Whether a registry (`host` or `host:port`) uses plain HTTP: it is loopback or in
 * `--insecure-registry`, and has no `--registry-ca`.
 */
export type IsPlainHttp = (authority: string) => boolean;

export function createIsPlainHttp({
  insecureHosts,
  registryCas,
}: Pick<SchemeOptions, "insecureHosts" | "registryCas">): IsPlainHttp {
  return (authority) => {
    const host = authority.replace(/:[0-9]+$/u, "");
    const hasCa = registryCas.has(host) || registryCas.has(authority);
    return !hasCa && allowsPlainHttp(authority, insecureHosts);
  };
}

/** The default when no flags are set: only loopback hosts use plain HTTP. */
export const plainOnLoopback = createIsPlainHttp({
  insecureHosts: [],
  registryCas: new Map(),
});
