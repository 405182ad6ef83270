import type { DetailedError, SourceLabel } from "@cedar-policy/cedar-wasm";

import { joinLines } from "../../common/errors.js";

const maxMessageChars = 600;

/**
 * Formats a Cedar policy error on one line: `line <n>: <message> (<label>); <help>`. If there are
 * several errors, it picks the earliest in the text, because Cedar returns a rule's errors in
 * arbitrary order. It adds hints for common errors that Cedar does not explain.
 * @param text the policy text; null = the error offsets do not refer to the policy text
 * @param startByte the offset in `text` of the fragment that the errors refer to
 */
export function cedarMessage(
  errors: readonly DetailedError[],
  text: string | null,
  startByte = 0,
): string {
  const error = firstOf(errors);
  if (error === undefined) return "Cedar rejected it without a reason";
  const location = locationOf(error);
  const label = location?.label ? ` (${location.label})` : "";
  if (location === undefined || text === null)
    return oneLine(`${error.message}${label}${helpText(error.help)}`);
  const line = lineAt(text, startByte + location.start);
  const token =
    error.message === "invalid token"
      ? ` ${characterAt(text, startByte + location.start)}`
      : "";
  const own = ownHelp(`${error.message}${token}${label}`, text);
  // Cedar's hint for an invalid token assumes that the text is a policy, which it may not be.
  const help =
    principalHelp(error.message, text) ??
    (token === "" ? (error.help ?? own) : (own ?? error.help));
  return oneLine(
    `line ${line}: ${error.message}${token}${label}${helpText(help)}`,
  );
}

function helpText(help: string | null): string {
  return help === null ? "" : `; ${help}`;
}

/**
 * Returns a hint for a user principal, as found in policies written for other systems. Cedar would
 * only suggest a similar type name.
 */
function principalHelp(message: string, text: string): string | null {
  const type = /unrecognized entity type `(?<type>[\w:]+)`/u.exec(message)
    ?.groups?.["type"];
  if (type === undefined) return null;
  const asPrincipal = RegExp(`\\bprincipal\\s*(?:==|in|is)\\s*${type}\\b`, "u");
  return asPrincipal.test(text)
    ? "the principal is the composite resource, not a user: write `principal`, and in `when` what its namespace, xrKind or claimKind must be"
    : null;
}

/**
 * Returns a hint for a common error that Cedar does not explain; otherwise null.
 * @param message Cedar's message, including the offending character or label
 */
function ownHelp(message: string, text: string): string | null {
  if (/^\s*[[{]/u.test(text))
    return "this is JSON, expected rules in Cedar's own language";
  if (/^\s*</u.test(text))
    return "this is an HTML or XML page, expected rules in Cedar's own language";
  if (/^apiVersion:/mu.test(text))
    return "this is a Kubernetes object, expected the rules alone";
  if (/^invalid token [\u2018-\u201f«»]/u.test(message))
    return 'strings must use straight quotes (")';
  if (
    message === "invalid token `" &&
    /^[^\S\r\n\u2028\u2029]*```/mu.test(text)
  )
    return "remove the Markdown code fence";
  if (message.startsWith("invalid token \0"))
    return "this may be UTF-16, save it as UTF-8";
  if (message === "unexpected token `(` (expected `{`)")
    return "the rule before may lack the `;` at its end";
  return null;
}

/** Returns the character at a UTF-8 byte offset; "" at the end of the text. */
function characterAt(text: string, byteOffset: number): string {
  const bytes = Buffer.from(text).subarray(byteOffset, byteOffset + 4);
  return /^[^]/u.exec(bytes.toString())?.[0] ?? "";
}

/** Returns the 1-based line number of a UTF-8 byte offset, which is how Cedar reports positions. */
function lineAt(text: string, byteOffset: number): number {
  const before = Buffer.from(text).subarray(0, byteOffset);
  return before.reduce((line, byte) => (byte === 0x0a ? line + 1 : line), 1);
}

function firstOf(errors: readonly DetailedError[]): DetailedError | undefined {
  let first: DetailedError | undefined;
  // There may be 100,000 errors, so scan instead of sorting.
  for (const error of errors) {
    if (first === undefined || isBefore(error, first)) first = error;
  }
  return first;
}

function isBefore(a: DetailedError, b: DetailedError): boolean {
  const [startA, startB] = [startOf(a), startOf(b)];
  return startA === startB ? a.message < b.message : startA < startB;
}

function startOf(error: DetailedError): number {
  return locationOf(error)?.start ?? Infinity;
}

function locationOf(error: DetailedError): SourceLabel | undefined {
  return error.sourceLocations?.[0];
}

/**
 * Escapes control characters, because the message may quote the policy. Cedar's own quotes are
 * kept.
 */
function oneLine(message: string): string {
  const head =
    message.length > maxMessageChars
      ? `${message.slice(0, maxMessageChars)}…`
      : message;
  return joinLines(head).replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (character) => {
    return `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
  });
}
