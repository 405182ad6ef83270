/**
 * Hints for Compositions that were written for guestfn. guestfn modules run on this runtime, but
 * the Input format differs.
 */
import { quoted } from "../common/errors.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../util/formats/json.js";

const GROUP = "guestfn.crossplane.io/";
const FIELD_PATH = /^(?:spec|status)[.[]/u;

/** Returns a migration hint for an Input of guestfn's API group; null for any other group. */
export function guestfnHint(input: JsonObject): string | null {
  const apiVersion = member(input, "apiVersion");
  if (typeof apiVersion !== "string" || !apiVersion.startsWith(GROUP))
    return null;
  return "to migrate guestfn's Input, write apiVersion: wasm.fn.crossplane.io/v1, and configFrom: <path> in place of config: {from: <path>}";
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
  return isReference
    ? `config: {from: ${quoted(from)}} is passed to the module as it is; to read the config from the XR as guestfn does, write configFrom: ${quoted(from)}`
    : null;
}
