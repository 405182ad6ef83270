import type { Parsed } from "../../../common/ports.js";
import { asUtf8 } from "../../../util/formats/utf8.js";
import type { IsPlainHttp } from "../../reference/registry-scheme.js";
import {
  basicCredential,
  decodeUtf8,
  parseBasicAuth,
  tokenCredential,
} from "../auth/basic-auth.js";
import { isJsonObject } from "../../../util/formats/json.js";
import type { Credential } from "./credential.js";
import {
  type DockerConfigKey,
  parseDockerConfigKey,
} from "./docker-config-key.js";

/**
 * The credential settings of a Docker config. Entries whose key is not a valid registry are
 * dropped.
 */
export interface DockerConfig {
  /**
   * Entries without a secret sort last, so that an equivalent key with a secret takes precedence.
   */
  readonly auths: readonly AuthEntry[];
  readonly credHelpers: readonly HelperEntry[];
  /** The default helper for registries without a `credHelpers` entry; null if unset. */
  readonly credsStore: string | null;
}

/** An entry of `auths`. An invalid entry affects only the pulls that it matches. */
export type AuthEntry = { readonly key: DockerConfigKey } & (
  | { readonly kind: "credential"; readonly credential: Credential }
  /** No secret: access is anonymous, or the secret is in the credential store. */
  | { readonly kind: "empty" }
  /** An invalid entry. `problem` never quotes its content. */
  | { readonly kind: "problem"; readonly problem: string }
);

/** An entry of `credHelpers`. */
export interface HelperEntry {
  readonly key: DockerConfigKey;
  /** "" disables helpers for this registry, including `credsStore`. */
  readonly name: Parsed<string>;
}

export const MAX_CONFIG_BYTES = 1024 * 1024;
const MAX_ENTRIES = 1024;

/**
 * Parses a `config.json` of at most 1 MiB and 1024 entries. UTF-16 requires a byte order mark. An
 * invalid entry does not affect the others. Error messages never quote the input.
 */
export function parseDockerConfig(
  text: Uint8Array,
  isPlainHttp: IsPlainHttp,
): Parsed<DockerConfig> {
  const parsed = parseObject(text);
  if (parsed.kind === "error") return parsed;
  const { auths, credHelpers, credsStore } = parsed.value;
  const authsByKey = mapOf("auths", auths);
  if (authsByKey.kind === "error") return authsByKey;
  const helpersByKey = mapOf("credHelpers", credHelpers);
  if (helpersByKey.kind === "error") return helpersByKey;
  const store = credsStore ?? "";
  if (typeof store !== "string") return error("credsStore is not a string");
  return ok({
    auths: authEntries(authsByKey.value, isPlainHttp),
    credHelpers: helperEntries(helpersByKey.value, isPlainHttp),
    credsStore: store === "" ? null : store,
  });
}

/**
 * Parses a legacy `.dockercfg`, which is just the `auths` object of a `config.json`. The same
 * limits apply.
 */
export function parseLegacyDockerConfig(
  text: Uint8Array,
  isPlainHttp: IsPlainHttp,
): Parsed<DockerConfig> {
  const parsed = parseObject(text);
  if (parsed.kind === "error") return parsed;
  const authsByKey = mapOf("the file", parsed.value);
  if (authsByKey.kind === "error") return authsByKey;
  const auths = authEntries(authsByKey.value, isPlainHttp);
  return ok({ auths, credHelpers: [], credsStore: null });
}

/** Whether the entry disables helpers for its registry. */
export function disablesHelper({ name }: HelperEntry): boolean {
  return name.kind === "ok" && name.value === "";
}

type Fields = Readonly<Record<string, unknown>>;

function parseObject(text: Uint8Array): Parsed<Fields> {
  if (text.length > MAX_CONFIG_BYTES) {
    return error(
      `it has ${text.length} bytes, expected at most ${MAX_CONFIG_BYTES}`,
    );
  }
  const json = decodeUtf8(asUtf8(text));
  if (json === null) return error("it is not UTF-8");
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch {
    // Discard the parser's error, because it would quote the input.
    return error("it is not JSON");
  }
  return isJsonObject(value) ? ok(value) : error("expected a JSON object");
}

/** Treats null as an absent field, as Docker's Go parser does. */
function mapOf(name: string, value: unknown): Parsed<Fields> {
  const fields = value ?? {};
  if (!isJsonObject(fields)) return error(`${name}: expected a JSON object`);
  const count = Object.keys(fields).length;
  return count <= MAX_ENTRIES
    ? ok(fields)
    : error(`${name}: ${count} entries, expected at most ${MAX_ENTRIES}`);
}

function authEntries(auths: Fields, isPlainHttp: IsPlainHttp): AuthEntry[] {
  const entries = Object.entries(auths).flatMap(([text, value]) => {
    const key = parseDockerConfigKey(text, isPlainHttp);
    return key === null ? [] : [authEntry(key, value)];
  });
  return entries.toSorted(
    (a, b) => Number(a.kind === "empty") - Number(b.kind === "empty"),
  );
}

function authEntry(key: DockerConfigKey, value: unknown): AuthEntry {
  const parsed = parseAuth(value);
  if (parsed.kind === "error")
    return { key, kind: "problem", problem: parsed.message };
  return parsed.value === null
    ? { key, kind: "empty" }
    : { key, kind: "credential", credential: parsed.value };
}

/**
 * A token takes precedence over `auth`, whose user name is then a placeholder such as `<token>`.
 * `auth` takes precedence over `username` and `password`.
 */
function parseAuth(value: unknown): Parsed<Credential | null> {
  const fields = value ?? {};
  if (!isJsonObject(fields)) return error("expected a JSON object");
  const texts = new Map<string, string>();
  for (const name of SECRET_FIELDS) {
    const text = fields[name] ?? "";
    if (typeof text !== "string") return error(`${name} is not a string`);
    texts.set(name, text);
  }
  const textOf = (name: SecretField): string => texts.get(name) ?? "";
  if (textOf("registrytoken") !== "")
    return tokenCredential("registry-token", textOf("registrytoken"));
  if (textOf("identitytoken") !== "")
    return tokenCredential("identity-token", textOf("identitytoken"));
  if (textOf("auth") !== "") return parseBasicAuth(textOf("auth"));
  const username = textOf("username");
  const password = textOf("password");
  if (username === "" && password === "") return ok(null);
  if (username === "") return error("it has a password, but no username");
  if (password === "") return error("it has a username, but no password");
  return basicCredential(username, password);
}

const SECRET_FIELDS = [
  "auth",
  "username",
  "password",
  "identitytoken",
  "registrytoken",
] as const;
type SecretField = (typeof SECRET_FIELDS)[number];

function helperEntries(
  helpers: Fields,
  isPlainHttp: IsPlainHttp,
): HelperEntry[] {
  return Object.entries(helpers).flatMap(([text, value]) => {
    const key = parseDockerConfigKey(text, isPlainHttp);
    if (key === null) return [];
    const name =
      typeof value === "string"
        ? ok(value)
        : error(`the helper for ${key.text} is not a string`);
    return [{ key, name }];
  });
}

function ok<T>(value: T): { kind: "ok"; value: T } {
  return { kind: "ok", value };
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
