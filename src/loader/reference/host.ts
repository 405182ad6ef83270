import {
  canonicalHost,
  isLoopbackHost,
} from "../../util/formats/canonical-host.js";
import { quoted } from "../../common/errors.js";
import type { Parsed } from "../../common/ports.js";

const AUTHORITY = /^(?<host>\[[^\]]*\]|[^:]*)(?::(?<port>[0-9]+))?$/u;

/** Parses a host without a port into its canonical form; see {@link canonicalHost}. */
export function parseHost(text: string): Parsed<string> {
  const found = canonicalHost(text);
  switch (found.kind) {
    case "ok":
      return { kind: "ok", value: found.host };
    case "no-host":
      return parseError(text, "is not a valid host name");
    case "other-spelling":
      return parseError(
        text,
        `is another spelling of ${found.host}, write that`,
      );
    case "ipv4-inside-ipv6":
      return parseError(
        text,
        "is an IPv6 address with an IPv4 address inside, write the IPv4 address",
      );
  }
}

/** The server's name for messages: its host, and its port unless that is the default. */
export function hostOf(url: URL): string {
  return url.host;
}

/**
 * Whether plain HTTP is allowed: the host is loopback or listed in `insecureHosts`.
 * @param authority `host` or `host:port`, with a canonical host; the default port is 80
 * @param insecureHosts entries of `host:port`, or `host` to match every port
 */
export function allowsPlainHttp(
  authority: string,
  insecureHosts: readonly string[],
): boolean {
  const parts = AUTHORITY.exec(authority)?.groups;
  const host = parts?.["host"];
  if (host === undefined) return false;
  const port = parts?.["port"] ?? "80";
  return (
    isLoopbackHost(host) ||
    insecureHosts.includes(host) ||
    insecureHosts.includes(`${host}:${port}`)
  );
}

/** Looks up a per-server setting by `host:port`, then by `host`. */
export function settingFor<T>(
  url: URL,
  settings: ReadonlyMap<string, T>,
): T | undefined {
  const defaultPort = url.protocol === "http:" ? "80" : "443";
  const port = url.port === "" ? defaultPort : url.port;
  return settings.get(`${url.hostname}:${port}`) ?? settings.get(url.hostname);
}

function parseError(text: string, reason: string): Parsed<string> {
  return { kind: "error", message: `host ${quoted(text)} ${reason}` };
}
