import { isIP } from "node:net";

import { hasDotSegment, hidesStructure } from "../util/ambiguous-path.js";
import { quoted } from "../common/errors.js";
import { type FailureText, refused } from "./failure.js";

const MAX_URL_CHARS = 8 * 1024;

/** Where a request goes: what rules are asked about is what is dialled and sent. */
export interface Target {
  /** Without user info and fragment. */
  readonly url: URL;
  readonly scheme: "http" | "https";
  /** As a rule has it: without trailing dot, IPv6 without brackets. */
  readonly host: string;
  readonly isAddress: boolean;
  readonly port: number;
  /** Whether its path may be another one to the server: no rule with a path admits it then. */
  readonly isAmbiguous: boolean;
}

/**
 * Parses a URL, once.
 * @param base what a redirect's URL is relative to
 * @throws EgressFailure
 */
export function parseTarget(text: string, base?: URL): Target {
  if (text.length > MAX_URL_CHARS)
    throw refused(`the URL is longer than ${MAX_URL_CHARS} characters`);
  if (!URL.canParse(text, base?.href)) throw refused("the URL is not valid");
  // Other parsers end the host elsewhere.
  if (/^[^?#]*\\/u.test(text)) throw refused("the URL has a backslash");
  const url = new URL(text, base);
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
    isAmbiguous: hidesStructure(url.pathname) || hasDotSegment(url.pathname),
  };
}

/** What a module is told of a host; it may not have known the address that a redirect names. */
export function hostText({ host, isAddress }: Target): string {
  return isAddress ? "an IP address" : `host ${quoted(host)}`;
}

/** A failure's text that names the target's host in its message and omits it from its summary. */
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
  throw refused({ message, summary });
}
