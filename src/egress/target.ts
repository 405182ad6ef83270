import { isIP } from "node:net";

import {
  hasDotSegment,
  hasEncodedSeparator,
} from "../util/formats/ambiguous-path.js";
import { parseUrl } from "../util/formats/url.js";
import { quoted } from "../common/errors.js";
import { asInPod, type FailureText, refused } from "./failure.js";

const MAX_URL_CHARS = 8 * 1024;

/** A parsed request URL. Rules are evaluated against the same value that is dialled and sent. */
export interface Target {
  /** Has no userinfo or fragment. */
  readonly url: URL;
  readonly scheme: "http" | "https";
  /** Normalized as in rules: no trailing dot, and IPv6 without brackets. */
  readonly host: string;
  readonly isAddress: boolean;
  readonly port: number;
  /**
   * Whether a server might normalize the path differently. If so, no rule with a path prefix
   * matches it.
   */
  readonly isAmbiguous: boolean;
}

/**
 * Parses and validates a request URL.
 * @param base the base URL for a relative redirect
 * @throws EgressFailure
 */
export function parseTarget(text: string, base?: URL): Target {
  if (text.length > MAX_URL_CHARS)
    throw refused(`the URL is longer than ${MAX_URL_CHARS} characters`);
  const url = parseUrl(text, base?.href);
  if (url === null) throw asInPod(refused("the URL is not valid"));
  // URL parsers disagree on whether a backslash ends the host.
  if (/^[^?#]*\\/u.test(text)) throw refused("the URL has a backslash");
  const scheme = schemeOf(url);
  if (url.username !== "" || url.password !== "")
    throw refused("the URL has a user or a password");
  url.hash = "";
  url.hostname = url.hostname.replace(/\.$/u, "");
  const host = url.hostname.replace(/^\[|\]$/gu, "");
  return {
    url,
    scheme,
    host,
    isAddress: isIP(host) !== 0,
    port: url.port === "" ? defaultPorts[scheme] : Number(url.port),
    isAmbiguous:
      hasEncodedSeparator(url.pathname) || hasDotSegment(url.pathname),
  };
}

/**
 * Describes the host in errors. IP addresses are hidden, because a redirect may lead to an address
 * that the module does not know.
 */
export function hostText({ host, isAddress }: Target): string {
  return isAddress ? "an IP address" : `host ${quoted(host)}`;
}

/** Builds a failure text whose message names the target's host and whose summary omits the host. */
export function aboutHost(
  target: Target,
  format: (host: string) => string,
): FailureText {
  return { message: format(hostText(target)), summary: format("the host") };
}

const defaultPorts = { http: 80, https: 443 };

function schemeOf({ protocol }: URL): "http" | "https" {
  if (protocol === "http:") return "http";
  if (protocol === "https:") return "https";
  const summary = "expected a URL with http or https";
  const message = `${summary}, got ${quoted(protocol.slice(0, -1))}`;
  throw asInPod(refused({ message, summary }));
}
