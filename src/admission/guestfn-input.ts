/** Hints for Compositions and module manifests that were written for guestfn. */
import { listed, quoted } from "../common/errors.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../util/formats/json.js";
import type { ModuleManifest } from "./manifest/manifest.js";

const GROUP = "guestfn.crossplane.io/";
const FIELD_PATH = /^(?:spec|status)[.[]/u;
const ALLOW_EMPTY_HINT =
  "in place of config.allowEmpty, give that field default: {} in the XRD";

/** Returns a migration hint for an Input of guestfn's API group; null for any other group. */
export function guestfnHint(input: JsonObject): string | null {
  const apiVersion = member(input, "apiVersion");
  if (typeof apiVersion !== "string" || !apiVersion.startsWith(GROUP))
    return null;
  return `to migrate guestfn's Input, write apiVersion: wasm.fn.crossplane.io/v1, and configFrom: <path> in place of config: {from: <path>}; ${ALLOW_EMPTY_HINT}`;
}

/** Returns a warning if `config` uses guestfn's syntax for reading from the XR; otherwise null. */
export function guestfnConfigWarning(
  config: JsonValue | undefined,
): string | null {
  if (!isJsonObject(config)) return null;
  const from = member(config, "from");
  const isReference =
    typeof from === "string" &&
    FIELD_PATH.test(from) &&
    Object.keys(config).every((key) => key === "from" || key === "allowEmpty");
  if (!isReference) return null;
  const warning = `config: {from: ${quoted(from)}} is passed to the module as it is; to read the config from the XR as guestfn does, write configFrom: ${quoted(from)}`;
  return member(config, "allowEmpty") === true
    ? `${warning}; ${ALLOW_EMPTY_HINT}`
    : warning;
}

/** guestfn's egress rules have no scheme or port, and allow any. Ours default to HTTPS on port 443. */
export function guestfnEgressWarning({
  isForGuestfn,
  requires,
}: ModuleManifest): string | null {
  const hosts = requires.egress
    .filter(({ scheme, port }) => scheme === "https" && port === 443)
    .map(({ host }) => quoted(host));
  return isForGuestfn && hosts.length > 0
    ? `unlike in guestfn, the module may reach ${listed(hosts)} only with https on port 443: for plain HTTP or another port, add scheme and port to requires.egress.http, and publish the module again`
    : null;
}
