import { escaped } from "../common/errors.js";
import type { EgressRule } from "../common/ports.js";
import { type EgressFailure, refused } from "./failure.js";
import { hostText, type Target } from "./target.js";

/** @throws EgressFailure when no rule admits the request */
export function admitByRules(
  rules: readonly EgressRule[],
  method: string,
  target: Target,
): void {
  const ofHost = rules.filter(({ host }) => namesHost(host, target));
  const ofServer = ofHost.filter(
    ({ port, scheme }) => port === target.port && scheme === target.scheme,
  );
  const isAdmitted = ofServer.some(
    ({ methods, pathPrefix }) =>
      methods.includes(method) && isUnder(target, pathPrefix),
  );
  if (isAdmitted) return;
  if (ofHost.length === 0) throw noRule(target, "");
  throw noRule(
    target,
    ofServer.length === 0
      ? ` admits ${target.scheme} on port ${target.port}`
      : ` admits ${escaped(method, 20)} ${escaped(target.url.pathname)}`,
  );
}

function noRule(target: Target, admits: string): EgressFailure {
  return refused(`no rule for ${hostText(target)}${admits}`);
}

function namesHost(pattern: string, { host, isAddress }: Target): boolean {
  if (!pattern.startsWith("*.")) return pattern === host;
  return !isAddress && host.endsWith(pattern.slice(1)) && !host.startsWith(".");
}

/** By whole segments: `/v1/prices` is not the beginning of `/v1/prices-internal`. */
function isUnder({ isAmbiguous, url }: Target, prefix: string): boolean {
  if (prefix === "") return true;
  const path = url.pathname;
  if (isAmbiguous) return false;
  if (path === prefix) return true;
  return path.startsWith(prefix.endsWith("/") ? prefix : `${prefix}/`);
}
