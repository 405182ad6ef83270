/**
 * Connection details that providers publish although they are not secret, such as a bucket's name.
 * They are redacted in place, but their copies are not, because those are ordinary XR fields.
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

/** Whether a connection detail has a listed key and a value that is only an identifier. */
export function isPublicDetail(key: string, value: string): boolean {
  const name = key.toLowerCase();
  if (!PUBLIC_DETAIL_KEYS.has(name)) return false;
  const text = value.trim();
  return (
    IDENTIFIER.test(text) ||
    (name.startsWith("user") && USER_AT_HOST.test(text))
  );
}
