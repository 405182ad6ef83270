import type { DetailedError, SourceLabel } from "@cedar-policy/cedar-wasm";

const maxMessageChars = 600;

/**
 * What Cedar has against a policy, on one line: `line <n>: <message> (<label>); <help>`. Of several
 * errors the first in the text; Cedar hands those of one rule out in no particular order. Where it
 * has no help for what people often do, ours takes its place.
 * @param text the policy; null = the errors' places are not places in it
 * @param startByte where in `text` the part starts that the errors are about
 */
export function cedarMessage(
  errors: readonly DetailedError[],
  text: string | null,
  startByte = 0,
): string {
  const error = firstOf(errors);
  if (error === undefined) return "Cedar rejected it without a reason";
  const place = placeOf(error);
  const label = place?.label ? ` (${place.label})` : "";
  if (place === undefined || text === null)
    return oneLine(`${error.message}${label}${helpText(error.help)}`);
  const line = lineAt(text, startByte + place.start);
  const token =
    error.message === "invalid token"
      ? ` ${characterAt(text, startByte + place.start)}`
      : "";
  const help =
    principalHelp(error.message, text) ??
    error.help ??
    ownHelp(`${error.message}${token}${label}`, text);
  return oneLine(
    `line ${line}: ${error.message}${token}${label}${helpText(help)}`,
  );
}

function helpText(help: string | null): string {
  return help === null ? "" : `; ${help}`;
}

/** Policies of other programs are about users; Cedar would look for a type of a like name. */
function principalHelp(message: string, text: string): string | null {
  const type = /unrecognized entity type `(?<type>[\w:]+)`/u.exec(message)
    ?.groups?.["type"];
  if (type === undefined) return null;
  const asked = RegExp(`\\bprincipal\\s*(?:==|in|is)\\s*${type}\\b`, "u");
  return asked.test(text)
    ? "the principal is the composite resource, not a user: write `principal`, and in `when` what its namespace, xrKind or claimKind must be"
    : null;
}

/** @param message with the character or label that belongs to it */
function ownHelp(message: string, text: string): string | null {
  if (/^\s*[[{]/u.test(text))
    return "this is JSON, expected rules in Cedar's own language";
  if (/^\s*</u.test(text))
    return "this is a page of HTML or XML, expected rules in Cedar's own language";
  if (/^apiVersion:/mu.test(text))
    return "this is a Kubernetes object, expected the rules alone";
  if (/^invalid token [\u2018-\u201f«»]/u.test(message))
    return 'strings must use straight quotes (")';
  if (message === "invalid token `" && /^\s*```/mu.test(text))
    return "leave out the lines of the Markdown fence";
  if (message.startsWith("invalid token \0"))
    return "this may be UTF-16, save it as UTF-8";
  if (message === "unexpected token `(` (expected `{`)")
    return "the rule before may lack the `;` at its end";
  return null;
}

/** The character at a place that is counted in UTF-8 bytes; "" at the end. */
function characterAt(text: string, byteOffset: number): string {
  const bytes = Buffer.from(text).subarray(byteOffset, byteOffset + 4);
  return /^[^]/u.exec(bytes.toString())?.[0] ?? "";
}

/** The line, from 1, of a place that is counted in UTF-8 bytes, as Cedar does. */
function lineAt(text: string, byteOffset: number): number {
  const before = Buffer.from(text).subarray(0, byteOffset);
  return before.reduce((line, byte) => (byte === 0x0a ? line + 1 : line), 1);
}

function firstOf(errors: readonly DetailedError[]): DetailedError | undefined {
  let first: DetailedError | undefined;
  // There may be a hundred thousand, so they are not sorted.
  for (const error of errors) {
    if (first === undefined || isBefore(error, first)) first = error;
  }
  return first;
}

function isBefore(a: DetailedError, b: DetailedError): boolean {
  const [placeA, placeB] = [startOf(a), startOf(b)];
  return placeA === placeB ? a.message < b.message : placeA < placeB;
}

function startOf(error: DetailedError): number {
  return placeOf(error)?.start ?? Infinity;
}

function placeOf(error: DetailedError): SourceLabel | undefined {
  return error.sourceLocations?.[0];
}

/** The message may quote the policy. Its quotes and backquotes are Cedar's own and stay. */
function oneLine(message: string): string {
  const head =
    message.length > maxMessageChars
      ? `${message.slice(0, maxMessageChars)}…`
      : message;
  return head
    .replace(/\s*[\r\n]+\s*/g, " ")
    .replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (character) => {
      return `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
    });
}
