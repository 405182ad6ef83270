import { escaped } from "../../common/errors.js";
import { readStart } from "../transport/bounded-body.js";
import type { HttpResponse } from "../transport/transport.js";

const MAX_BYTES = 4 * 1024;
const MAX_ERRORS = 2;
const MAX_CODE_CHARS = 60;
const MAX_MESSAGE_CHARS = 160;
/**
 * The length of the secret prefix that is searched for, because a response may echo a truncated
 * secret.
 */
const SECRET_PREFIX_CHARS = 16;

/**
 * Extracts text for an error's detail from the first 4 KiB of an error response: the code, message
 * and detail of the first two OCI distribution errors, or the `details` field of Docker Hub's token
 * server. Returns "" for any other body, because the server may not be a registry.
 */
export function registryErrorText(body: Uint8Array): string {
  const text = decode(body.subarray(0, MAX_BYTES));
  return formatErrors(text);
}

/**
 * Like {@link registryErrorText}, but returns "" if the body echoes one of the secrets or its
 * prefix.
 */
export function safeErrorText(
  body: Uint8Array,
  secrets: readonly string[],
): string {
  const text = decode(body.subarray(0, MAX_BYTES));
  const variants = [text, unescapeJson(text)];
  return variants.some((variant) => containsAnySecret(variant, secrets))
    ? ""
    : registryErrorText(body);
}

/** Consumes a response body and applies {@link safeErrorText}. Never rejects. */
export async function readErrorText(
  response: HttpResponse,
  secrets: readonly string[],
): Promise<string> {
  try {
    return safeErrorText(await readStart(response, MAX_BYTES), secrets);
  } catch {
    // Ignore read errors: the caller reports the status, and the body's text is optional.
    return "";
  }
}

/** Whether the text contains any of the secrets, verbatim or form-encoded. */
function containsAnySecret(text: string, secrets: readonly string[]): boolean {
  return secrets.some(
    (secret) =>
      containsSecret(text, secret) || containsSecret(text, formEncode(secret)),
  );
}

function containsSecret(text: string, secret: string): boolean {
  return secret !== "" && text.includes(secret.slice(0, SECRET_PREFIX_CHARS));
}

function formEncode(secret: string): string {
  return new URLSearchParams([["", secret]]).toString().slice("=".length);
}

/** JSON escape sequences. Any other escaped character stands for itself. */
const ESCAPES: ReadonlyMap<string, string> = new Map([
  ["b", "\b"],
  ["f", "\f"],
  ["n", "\n"],
  ["r", "\r"],
  ["t", "\t"],
]);

/** Decodes JSON string escapes, as a JSON parser would. */
function unescapeJson(text: string): string {
  return text.replace(
    /\\(?:u(?<hex>[0-9a-f]{4})|(?<character>.))/gisu,
    (_, hex: string | undefined, character: string | undefined) =>
      hex === undefined
        ? (ESCAPES.get(character ?? "") ?? character ?? "")
        : String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** Returns "" for binary data. */
function decode(bytes: Uint8Array): string {
  try {
    // `stream` tolerates a truncated character at the end.
    const decoder = new TextDecoder("utf-8", { fatal: true });
    const text = decoder.decode(bytes, { stream: true });
    return text.includes("\0") ? "" : text;
  } catch {
    return "";
  }
}

function formatErrors(text: string): string {
  const body = parse(text);
  const errors = fieldOf(body, "errors");
  if (!Array.isArray(errors))
    return lineOf(fieldOf(body, "details"), MAX_MESSAGE_CHARS);
  return errors
    .slice(0, MAX_ERRORS)
    .map(formatError)
    .filter(Boolean)
    .join("; ");
}

function formatError(error: unknown): string {
  const code = lineOf(fieldOf(error, "code"), MAX_CODE_CHARS);
  const message = lineOf(fieldOf(error, "message"), MAX_MESSAGE_CHARS);
  // Other details are lists or objects that repeat the request, such as its scope.
  const detail = fieldOf(error, "detail");
  const cause = lineOf(fieldOf(detail, "message") ?? detail, MAX_MESSAGE_CHARS);
  return [...new Set([code, message, cause])].filter(Boolean).join(": ");
}

function lineOf(value: unknown, maxChars: number): string {
  return typeof value === "string" ? escaped(oneLine(value), maxChars) : "";
}

/**
 * Formats the text as one line without a final full stop, because it is embedded in another
 * message.
 */
function oneLine(text: string): string {
  return text.replace(/\s+/gu, " ").trim().replace(/\.$/u, "");
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function fieldOf(value: unknown, name: string): unknown {
  return typeof value === "object" && value !== null
    ? new Map<string, unknown>(Object.entries(value)).get(name)
    : undefined;
}
