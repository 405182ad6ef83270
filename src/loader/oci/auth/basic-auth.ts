import type { Parsed } from "../../../common/ports.js";
import type { Credential } from "../credentials/credential.js";

/** The maximum credential length, which is more than any server accepts in a header. */
const MAX_CHARS = 64 * 1024;
/** Standard or URL-safe alphabet, with or without padding. */
const BASE64 = /^[A-Za-z0-9+/_-]*={0,2}$/u;
const CONTROL = /\p{Cc}/u;
/** Matches a single line with a trailing line break, which editors and `echo` add by accident. */
const ENDS_IN_LINE_BREAK = /^\P{Cc}*[\r\n]+$/u;
/** Visible ASCII, which is safe in a header without encoding. */
const TOKEN = /^[\x21-\x7e]+$/u;

/**
 * Parses Docker's `auth` field: base64 of `user:password`, where the password may contain colons.
 * Ignores whitespace in the base64, which some tools insert. Error messages never quote the input.
 */
export function parseBasicAuth(auth: string): Parsed<Credential> {
  const base64 = auth.replace(/[ \t\r\n]+/gu, "");
  if (!BASE64.test(base64) || base64.replaceAll("=", "").length % 4 === 1)
    return error("auth is not base64");
  const text = decodeUtf8(Buffer.from(base64, "base64"));
  if (text === null) return error("auth is not base64 of UTF-8 text");
  const colon = text.indexOf(":");
  if (colon === -1) return error("auth has no colon, expected user:password");
  return basicCredential(text.slice(0, colon), text.slice(colon + 1));
}

/**
 * Validates a user name and password. The header is base64, so a password may span lines, as
 * Google's JSON keys do. A single line with a trailing line break is refused as a likely accident.
 * Error messages never quote the input.
 */
export function basicCredential(
  username: string,
  password: string,
): Parsed<Credential> {
  if (username === "") return error("the user name is empty");
  if (username.length + password.length > MAX_CHARS)
    return error(
      `user name and password have more than ${MAX_CHARS} characters`,
    );
  if (username.includes(":")) return error("the user name has a colon");
  if (CONTROL.test(username))
    return error("the user name has a control character, maybe a line break");
  if (ENDS_IN_LINE_BREAK.test(password))
    return error("the password has a control character, maybe a line break");
  return { kind: "ok", value: { kind: "basic", username, password } };
}

/** Validates that a token can be sent in a header. Error messages never quote it. */
export function tokenCredential(
  kind: "identity-token" | "registry-token",
  token: string,
): Parsed<Credential> {
  if (token.length > MAX_CHARS)
    return error(`the token has more than ${MAX_CHARS} characters`);
  if (!TOKEN.test(token))
    return error("the token has whitespace, control or non-ASCII characters");
  return { kind: "ok", value: { kind, token } };
}

/**
 * Returns null for invalid UTF-8, because replacement characters would silently change the secret.
 */
export function decodeUtf8(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
