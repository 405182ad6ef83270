/**
 * Connection details that providers publish although they are not secret, such as a bucket's name.
 * The connection detail itself is redacted, but copies of its value elsewhere are kept, because
 * they are ordinary XR fields.
 */

/**
 * `docs/operating.md` lists these keys. `url` and `uri` are excluded, because a webhook URL is a
 * credential.
 */
export const PUBLIC_DETAIL_KEYS: ReadonlySet<string> = new Set([
  "address",
  "arn",
  "bucket",
  "database",
  "dbname",
  "endpoint",
  "engine",
  "host",
  "hostname",
  "id",
  "name",
  "namespace",
  "port",
  "project",
  "region",
  "user",
  "username",
  "zone",
]);

/** Excludes userinfo, a query, a connection string and JSON, which may all hold a password. */
const IDENTIFIER = /^[\w.:/,*[\]-]*$/u;
/** Azure's `user@server`, or an email address. */
const USER_AT_HOST = /^[\w.+-]+@[\w.-]+$/u;

/**
 * Whether a connection detail's key is in {@link PUBLIC_DETAIL_KEYS} and its value is a plain
 * identifier.
 */
export function isPublicDetail(key: string, value: string): boolean {
  const name = key.toLowerCase();
  if (!PUBLIC_DETAIL_KEYS.has(name)) return false;
  const text = value.trim();
  return (
    IDENTIFIER.test(text) ||
    (name.startsWith("user") && USER_AT_HOST.test(text))
  );
}

/** Flux, for example, stores a webhook's URL under `address`. */
const URL_WITH_LONG_PATH = /^\s*https?:\/\/[^/]+\/.{8}/iu;

/**
 * {@link isPublicDetail} for any Secret, whose keys follow no convention. The Vault Secrets Operator,
 * for example, reads a password from `id`.
 */
export function isPublicInLog(key: string, value: string): boolean {
  const isLogin = /^user/iu.test(key) && value.includes(":");
  return (
    isPublicDetail(key, value) &&
    key.toLowerCase() !== "id" &&
    !isLogin &&
    !URL_WITH_LONG_PATH.test(value)
  );
}

/** The fields of a Google service account key, other than the private key and its ID. */
const GOOGLE_KEY_FIELDS: ReadonlySet<string> = new Set([
  "auth_provider_x509_cert_url",
  "auth_uri",
  "client_email",
  "client_id",
  "client_x509_cert_url",
  "project_id",
  "token_uri",
  "type",
  "universe_domain",
]);

/** Whether a field of a secret's JSON is public in the log. */
export function isPublicField(
  object: { readonly type?: unknown },
  key: string,
  value: unknown,
): boolean {
  if (typeof value !== "string") return false;
  return (
    isPublicInLog(key, value) ||
    (object.type === "service_account" && GOOGLE_KEY_FIELDS.has(key))
  );
}
