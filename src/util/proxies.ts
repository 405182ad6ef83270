import { BlockList, isIP } from "node:net";
import { domainToASCII } from "node:url";
import { isLoopbackHost } from "./canonical-host.js";

/** A proxy that tunnels to servers. */
export interface Proxy {
  /** Its scheme, host and port; may be shown. */
  readonly name: string;
  readonly url: URL;
  /** The value of its `Proxy-Authorization` header, a secret; null = none. */
  readonly authorization: string | null;
}

/** How a server is reached. */
export type Way =
  | { readonly kind: "direct" }
  | { readonly kind: "proxy"; readonly proxy: Proxy }
  /** The variable that names its proxy names none that can be used. */
  | { readonly kind: "unusable"; readonly variable: string };

/** The proxies that an environment names, and what goes through them. */
export interface Proxies {
  readonly forHttps: Way;
  readonly forHttp: Way;
  /** What is asked directly, as it was written; "" = nothing but this very machine. */
  readonly noProxy: string;
  wayTo(url: URL): Way;
}

const DIRECT = { kind: "direct" } as const;
const SCHEME = /^[a-z][a-z0-9+.-]*:\/\//iu;

/**
 * Reads HTTPS_PROXY, HTTP_PROXY and NO_PROXY, also by their lower-case names, the way Go's programs do:
 * https://pkg.go.dev/golang.org/x/net/http/httpproxy#Config. This very machine is always asked directly.
 */
export function readProxies(
  env: Readonly<Record<string, string | undefined>>,
): Proxies {
  const forHttps = wayNamedBy("HTTPS_PROXY", env);
  const forHttp = wayNamedBy("HTTP_PROXY", env);
  const noProxy = valueOf("NO_PROXY", env).text;
  const isBypassed = readProxyBypass(env);
  return {
    forHttps,
    forHttp,
    noProxy,
    wayTo(url) {
      if (isBypassed(url)) return DIRECT;
      return url.protocol === "http:" ? forHttp : forHttps;
    },
  };
}

/** Returns a test for URLs that bypass a proxy: loopback literals, and those that NO_PROXY matches. */
export function readProxyBypass(
  env: Readonly<Record<string, string | undefined>>,
): (url: URL) => boolean {
  const { text } = valueOf("NO_PROXY", env);
  const exceptions = text.split(",").map(parseException);
  return (url) => {
    const host = url.hostname.replace(/^\[|\]$/gu, "");
    const port = url.port || (url.protocol === "http:" ? "80" : "443");
    return (
      isLoopbackHost(url.hostname) ||
      exceptions.some((matches) => matches(host, port))
    );
  };
}

/** Parses `[http[s]://][user:password@]host[:port]`; null if it is invalid. */
export function parseProxy(text: string): Proxy | null {
  const href = SCHEME.test(text) ? text : `http://${text}`;
  const url = URL.canParse(href) ? new URL(href) : null;
  if (url?.protocol !== "http:" && url?.protocol !== "https:") return null;
  const authorization = authorizationOf(url);
  if (authorization === undefined) return null;
  return { name: url.origin, url: new URL(url.origin), authorization };
}

/** Its value may have a password. */
export function unusableText(variable: string): string {
  return `${variable} names no proxy that can be used, expected http://host:port or https://host:port`;
}

function wayNamedBy(
  name: string,
  env: Readonly<Record<string, string | undefined>>,
): Way {
  const { text, variable } = valueOf(name, env);
  if (text === "") return DIRECT;
  const proxy = parseProxy(text);
  return proxy === null
    ? { kind: "unusable", variable }
    : { kind: "proxy", proxy };
}

/** `undefined` when the user info cannot be decoded. */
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

/** @param host without brackets */
type Exception = (host: string, port: string) => boolean;

const HOST_AND_PORT =
  /^(?:\[(?<ipv6>[^\]]*)\]|(?<host>[^:]*))(?::(?<port>[0-9]*))?$/u;

/** An entry of NO_PROXY: `*`, a range, an address or a domain, the last two perhaps with a port. */
function parseException(entry: string): Exception {
  const text = entry.trim().toLowerCase();
  if (text === "*") return () => true;
  const range = parseRange(text);
  if (range !== null) return (host) => isIn(range, host);

  const parts = HOST_AND_PORT.exec(text)?.groups;
  const name = parts?.["ipv6"] ?? parts?.["host"] ?? text;
  const ownPort = parts?.["port"] ?? "";
  const isPort = (port: string) => ownPort === "" || ownPort === port;
  const address = parseRange(`${name}/${isIP(name) === 6 ? 128 : 32}`);
  if (address !== null)
    return (host, port) => isPort(port) && isIn(address, host);

  const domain = name.replace(/^\*?\./u, "");
  if (domain === "") return () => false;
  const ascii = domainToASCII(domain) || domain;
  // `.example.com` and `*.example.com` are for what is below alone.
  const isWhole = domain === name;
  return (host, port) =>
    isPort(port) && (host.endsWith(`.${ascii}`) || (isWhole && host === ascii));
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

/** Names are not looked up for it. */
function isIn(range: BlockList, host: string): boolean {
  const family = isIP(host);
  return family !== 0 && range.check(host, family === 4 ? "ipv4" : "ipv6");
}
