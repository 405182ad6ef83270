import { BlockList, isIP } from "node:net";
import { domainToASCII } from "node:url";
import { isLoopbackHost } from "./formats/canonical-host.js";

/** An HTTP proxy that supports CONNECT tunnels. */
export interface Proxy {
  /** The proxy's origin, without credentials. Safe to log. */
  readonly name: string;
  readonly url: URL;
  /** The secret value of the `Proxy-Authorization` header, or null. */
  readonly authorization: string | null;
}

/** How to connect to a server. */
export type ProxyRoute =
  | { readonly kind: "direct" }
  | { readonly kind: "proxy"; readonly proxy: Proxy }
  /** The environment variable `variable` contains an invalid proxy URL. */
  | { readonly kind: "unusable"; readonly variable: string };

/** The proxy configuration from the environment. */
export interface Proxies {
  readonly forHttps: ProxyRoute;
  readonly forHttp: ProxyRoute;
  /** The raw value of NO_PROXY. If it is empty, only loopback hosts bypass the proxy. */
  readonly noProxy: string;
  routeTo(url: URL): ProxyRoute;
}

const DIRECT = { kind: "direct" } as const;
const SCHEME = /^[a-z][a-z0-9+.-]*:\/\//iu;

/**
 * Reads HTTPS_PROXY, HTTP_PROXY and NO_PROXY, or their lower-case forms, as Go does:
 * https://pkg.go.dev/golang.org/x/net/http/httpproxy#Config. Loopback hosts always bypass the
 * proxy.
 */
export function readProxies(
  env: Readonly<Record<string, string | undefined>>,
): Proxies {
  const forHttps = routeFromEnv("HTTPS_PROXY", env);
  const forHttp = routeFromEnv("HTTP_PROXY", env);
  const noProxy = valueOf("NO_PROXY", env).text;
  const isBypassed = readProxyBypass(env);
  return {
    forHttps,
    forHttp,
    noProxy,
    routeTo(url) {
      if (isBypassed(url)) return DIRECT;
      return url.protocol === "http:" ? forHttp : forHttps;
    },
  };
}

/**
 * Returns a predicate for URLs that bypass the proxy: loopback literals, and URLs that NO_PROXY
 * matches.
 */
export function readProxyBypass(
  env: Readonly<Record<string, string | undefined>>,
): (url: URL) => boolean {
  const { text } = valueOf("NO_PROXY", env);
  const matchers = text.split(",").map(parseNoProxyEntry);
  return (url) => {
    const host = url.hostname.replace(/^\[|\]$/gu, "");
    const port = url.port || (url.protocol === "http:" ? "80" : "443");
    return (
      isLoopbackHost(url.hostname) ||
      matchers.some((matches) => matches(host, port))
    );
  };
}

/** Parses `[http[s]://][user:password@]host[:port]`; null if it is invalid. */
export function parseProxy(text: string): Proxy | null {
  const href = SCHEME.test(text) ? text : `http://${text}`;
  const url = URL.parse(href);
  if (url?.protocol !== "http:" && url?.protocol !== "https:") return null;
  const authorization = authorizationOf(url);
  if (authorization === undefined) return null;
  return { name: url.origin, url: new URL(url.origin), authorization };
}

/**
 * The error message for an invalid proxy variable. It omits the value, which may contain a
 * password.
 */
export function invalidProxyMessage(variable: string): string {
  return `${variable} is not a valid proxy URL, expected http://host:port or https://host:port`;
}

function routeFromEnv(
  name: string,
  env: Readonly<Record<string, string | undefined>>,
): ProxyRoute {
  const { text, variable } = valueOf(name, env);
  if (text === "") return DIRECT;
  const proxy = parseProxy(text);
  return proxy === null
    ? { kind: "unusable", variable }
    : { kind: "proxy", proxy };
}

/** Returns `undefined` if the user info cannot be decoded. */
function authorizationOf({
  username,
  password,
}: URL): string | null | undefined {
  if (username === "" && password === "") return null;
  try {
    const pair = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
    return `Basic ${Buffer.from(pair).toString("base64")}`;
  } catch {
    return undefined;
  }
}

function valueOf(
  name: string,
  env: Readonly<Record<string, string | undefined>>,
): { readonly text: string; readonly variable: string } {
  const variable = [name, name.toLowerCase()].find(
    (each) => (env[each] ?? "") !== "",
  );
  return variable === undefined
    ? { text: "", variable: name }
    : { text: (env[variable] ?? "").trim(), variable };
}

/** Matches one NO_PROXY entry. `host` has no brackets. */
type NoProxyMatcher = (host: string, port: string) => boolean;

const HOST_AND_PORT =
  /^(?:\[(?<ipv6>[^\]]*)\]|(?<host>[^:]*))(?::(?<port>[0-9]*))?$/u;

/** Parses a NO_PROXY entry: `*`, a CIDR range, or an IP address or domain with an optional port. */
function parseNoProxyEntry(entry: string): NoProxyMatcher {
  const text = entry.trim().toLowerCase();
  if (text === "*") return () => true;
  const range = parseRange(text);
  if (range !== null) return (host) => isInRange(range, host);

  const parts = HOST_AND_PORT.exec(text)?.groups;
  const name = parts?.["ipv6"] ?? parts?.["host"] ?? text;
  const ownPort = parts?.["port"] ?? "";
  const isPort = (port: string) => ownPort === "" || ownPort === port;
  const address = parseRange(`${name}/${isIP(name) === 6 ? 128 : 32}`);
  if (address !== null)
    return (host, port) => isPort(port) && isInRange(address, host);

  const domain = name.replace(/^\*?\./u, "");
  if (domain === "") return () => false;
  const ascii = domainToASCII(domain) || domain;
  // `.example.com` and `*.example.com` match only subdomains.
  const matchesApex = domain === name;
  return (host, port) =>
    isPort(port) &&
    (host.endsWith(`.${ascii}`) || (matchesApex && host === ascii));
}

function parseRange(text: string): BlockList | null {
  const { address = "", bits = "" } =
    /^(?<address>[^/]+)\/(?<bits>[0-9]{1,3})$/u.exec(text)?.groups ?? {};
  const family = isIP(address);
  if (family === 0 || Number(bits) > (family === 4 ? 32 : 128)) return null;
  const range = new BlockList();
  range.addSubnet(address, Number(bits), family === 4 ? "ipv4" : "ipv6");
  return range;
}

/** Matches IP literals only; hostnames are not resolved. */
function isInRange(range: BlockList, host: string): boolean {
  const family = isIP(host);
  return family !== 0 && range.check(host, family === 4 ? "ipv4" : "ipv6");
}
