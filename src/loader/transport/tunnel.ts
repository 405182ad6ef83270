import { type Agent, buildConnector, Pool, ProxyAgent } from "undici";
import { errnoOf } from "../../common/errors.js";
import type { RequestScope } from "../../common/ports.js";
import {
  type Proxies,
  type Proxy,
  invalidProxyMessage,
} from "../../util/proxies.js";
import { type LoaderError, refuse } from "../error.js";
import { hostOf } from "../reference/host.js";
import { toLoaderError } from "./failure.js";
import type { HttpRequest, HttpResponse, Send } from "./transport.js";

/** A proxy either opens a tunnel with CONNECT, or forwards a plain HTTP request. */
export type Route =
  | { readonly kind: "direct"; readonly proxy: null }
  | { readonly kind: "tunnel" | "forward"; readonly proxy: Proxy };

/** Connection settings for the proxy and for the server behind it. */
export interface TunnelOptions {
  readonly agent: Agent.Options;
  readonly toProxy: buildConnector.connector;
  readonly toServer: buildConnector.BuildOptions;
  /** How long the proxy may take to reach a server. */
  readonly connectTimeoutMs: number;
}

/** Undici reports the proxy's status only in its error message. */
const PROXY_STATUS_PATTERN = /^Proxy response \((?<status>[0-9]+)\)/u;

/** Statuses with which proxies refuse CONNECT itself, or its port. */
const CONNECT_NOT_ALLOWED = [400, 403, 405, 501];

/** Sends each request directly, through a CONNECT tunnel, or as a request that the proxy forwards. */
export function withProxyRouting(
  sendBy: (
    route: Route,
    request: HttpRequest,
    scope: RequestScope,
  ) => Promise<HttpResponse>,
  proxies: Proxies | undefined,
): Send {
  /** HTTP origins to which the proxy refuses CONNECT, but forwards requests. */
  const forwardedOrigins = new Set<string>();

  /**
   * Prefers CONNECT, whose refusal cannot be mistaken for the server's response. Many proxies allow it
   * only to port 443, so the fallback is to have the request forwarded, as Go and curl do.
   */
  async function sendHttpByProxy(
    proxy: Proxy,
    request: HttpRequest,
    scope: RequestScope,
  ): Promise<HttpResponse> {
    const { origin } = request.url;
    const forward = () => sendBy({ kind: "forward", proxy }, request, scope);
    if (forwardedOrigins.has(origin)) return await forward();
    try {
      return await sendBy({ kind: "tunnel", proxy }, request, scope);
    } catch (error) {
      const cause = error instanceof Error ? error.cause : null;
      const status = refusalStatus(cause);
      const mayForward =
        status === null
          ? errnoOf(cause) === "UND_ERR_PRX_CONN"
          : CONNECT_NOT_ALLOWED.includes(status);
      if (!mayForward) throw error;
      const response = await forward();
      if ([status, 405, 501].includes(response.status)) {
        // The proxy refuses this server altogether, or does not forward requests.
        await response.discard();
        throw error;
      }
      forwardedOrigins.add(origin);
      return response;
    }
  }

  return async (request, scope) => {
    const { url } = request;
    const proxy = proxyFor(url, proxies);
    if (proxy === null)
      return await sendBy({ kind: "direct", proxy }, request, scope);
    return url.protocol === "http:"
      ? await sendHttpByProxy(proxy, request, scope)
      : await sendBy({ kind: "tunnel", proxy }, request, scope);
  };
}

function proxyFor(url: URL, proxies: Proxies | undefined): Proxy | null {
  const way = proxies?.routeTo(url) ?? { kind: "direct" };
  switch (way.kind) {
    case "direct":
      return null;
    case "proxy":
      return way.proxy;
    case "unusable":
      throw refuse(
        "registry-unreachable",
        `${hostOf(url)}: ${invalidProxyMessage(way.variable)}`,
      );
  }
}

/**
 * Creates a client that uses CONNECT even for http, so that a proxy's refusal is distinguishable
 * from a server's response.
 */
export function createTunnel(
  proxy: Proxy,
  { agent, toProxy, toServer, connectTimeoutMs }: TunnelOptions,
): ProxyAgent {
  return new ProxyAgent({
    ...agent,
    uri: proxy.url.href,
    ...(proxy.authorization !== null && { token: proxy.authorization }),
    proxyTunnel: true,
    requestTls: toServer,
    clientFactory: (origin, options) =>
      new Pool(origin, {
        ...options,
        connect: toProxy,
        allowH2: false,
        headersTimeout: connectTimeoutMs,
      }),
  });
}

/**
 * Creates a connector that attributes TLS failures to the proxy. They would otherwise look like
 * failures of the server behind it.
 */
export function proxyConnector(
  { name }: Proxy,
  options: buildConnector.BuildOptions,
  hasCustomCa: boolean,
): buildConnector.connector {
  const connect = buildConnector(options);
  // Clear the TLS server name (SNI) that undici chose, because it can be an IP address or the host
  // of a forwarded request.
  return (target, callback) =>
    connect({ ...target, servername: "" }, (error, socket) => {
      if (error === null) return callback(null, socket);
      const failure = toLoaderError(
        error,
        `the proxy ${name}`,
        "headers",
        hasCustomCa,
      );
      callback(failure.code === "tls-failed" ? failure : error, null);
    });
}

/** The status with which a proxy refused CONNECT; null for any other error. */
export function refusalStatus(error: unknown): number | null {
  const text = error instanceof Error ? error.message : "";
  const status = PROXY_STATUS_PATTERN.exec(text)?.groups?.["status"];
  return status === undefined ? null : Number(status);
}

/** The error for a status that came from the proxy, not from the server. */
export function proxyRefusal(
  status: number,
  host: string,
  { name }: Proxy,
  cause?: unknown,
): LoaderError {
  const hint =
    status === 407
      ? ": it requires a user and password; set its environment variable to http://user:password@host:port"
      : "";
  return refuse(
    "registry-unreachable",
    `${host}: the proxy ${name} did not connect to it (HTTP ${status})${hint}`,
    cause,
  );
}
