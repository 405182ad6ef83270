import { type Agent, type buildConnector, Pool, ProxyAgent } from "undici";
import { type LoaderError, refuse } from "../error.js";
import type { Proxy } from "../../util/proxies.js";

/** How the two ends of a tunnel are spoken to. */
export interface TunnelOptions {
  readonly agent: Agent.Options;
  readonly toProxy: buildConnector.BuildOptions;
  readonly toServer: buildConnector.BuildOptions;
  /** How long the proxy may take to reach a server. */
  readonly connectTimeoutMs: number;
}

/** Undici's words, which alone have the status. */
const REFUSED = /^Proxy response \((?<status>[0-9]+)\)/u;

/** A client whose connections a proxy makes, for http as well: what it refuses is told apart from what servers do. */
export function createTunnel(
  proxy: Proxy,
  { agent, toProxy, toServer, connectTimeoutMs }: TunnelOptions,
): ProxyAgent {
  return new ProxyAgent({
    ...agent,
    uri: proxy.url.href,
    ...(proxy.authorization !== null && { token: proxy.authorization }),
    proxyTls: toProxy,
    requestTls: toServer,
    clientFactory: (origin, options) =>
      new Pool(origin, { ...options, headersTimeout: connectTimeoutMs }),
  });
}

/** What it is when the proxy made no connection; null = it was not the proxy's doing. */
export function refusalByProxy(
  error: unknown,
  host: string,
  { name }: Proxy,
): LoaderError | null {
  const text = error instanceof Error ? error.message : "";
  const status = REFUSED.exec(text)?.groups?.["status"];
  if (status === undefined) return null;
  const hint =
    status === "407"
      ? ": it requires a user and password; set its environment variable to http://user:password@host:port"
      : "";
  return refuse(
    "registry-unreachable",
    `${host}: the proxy ${name} did not connect to it (HTTP ${status})${hint}`,
    error,
  );
}
