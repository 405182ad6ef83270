import { escaped } from "../common/errors.js";
import type { EgressRequest, EgressRule } from "../common/ports.js";
import { type EgressFailure, refused } from "./failure.js";
import { aboutHost, hostText, parseTarget, type Target } from "./target.js";

/**
 * Returns the rule that admits the request, preferring one for exactly its host.
 * @throws EgressFailure when there is none
 */
export function admitByRules(
  rules: readonly EgressRule[],
  method: string,
  target: Target,
): EgressRule {
  const hostRules = rules.filter(({ host }) => matchesHost(host, target));
  const originRules = hostRules.filter(
    ({ port, scheme }) => port === target.port && scheme === target.scheme,
  );
  const admitting = originRules.filter(
    ({ methods, pathPrefix }) =>
      methods.includes(method) && matchesPathPrefix(target, pathPrefix),
  );
  const rule =
    admitting.find(({ host }) => host === target.host) ?? admitting[0];
  if (rule !== undefined) return rule;
  if (hostRules.length === 0)
    throw refused(aboutHost(target, (host) => `no rule for ${host}`));
  if (originRules.length === 0)
    throw noRule(
      target,
      `${target.scheme} on port ${target.port}`,
      "scheme and port",
    );
  const found = `${escaped(method, 20)} ${escaped(target.url.pathname)}`;
  throw noRule(target, found, "method and path");
}

/** Returns a rule that would admit the request. Null if one of `rules` does, or if none can. */
export function missingRule(
  rules: readonly EgressRule[],
  request: Pick<EgressRequest, "method" | "url">,
): EgressRule | null {
  const method = request.method.toUpperCase();
  let target: Target | undefined;
  try {
    target = parseTarget(request.url);
    admitByRules(rules, method, target);
    return null;
  } catch {
    if (target === undefined) return null;
    const { host, port, scheme } = target;
    return { host, methods: [method], pathPrefix: "", port, scheme };
  }
}

function noRule(target: Target, found: string, parts: string): EgressFailure {
  return refused({
    message: `no rule for ${hostText(target)} admits ${found}`,
    summary: `no rule for the host admits the request's ${parts}`,
  });
}

function matchesHost(pattern: string, { host, isAddress }: Target): boolean {
  if (!pattern.startsWith("*.")) return pattern === host;
  return !isAddress && host.endsWith(pattern.slice(1)) && !host.startsWith(".");
}

/** Matches whole path segments, so `/v1/prices` is not a prefix of `/v1/prices-internal`. */
function matchesPathPrefix(
  { isAmbiguous, url }: Target,
  prefix: string,
): boolean {
  if (prefix === "") return true;
  const path = url.pathname;
  if (isAmbiguous) return false;
  if (path === prefix) return true;
  return path.startsWith(prefix.endsWith("/") ? prefix : `${prefix}/`);
}
