import { errorText, escaped, quoted } from "../../../common/errors.js";
import type { Parsed } from "../../../common/ports.js";
import type { JsonValue } from "../../../util/formats/json.js";

const MAX_DEPTH = 32;
/**
 * Limits the number of values, which determines parse time. Real manifests have a few dozen values,
 * rarely hundreds.
 */
const MAX_DELIMITERS = 10_000;

/**
 * Parses UTF-8 JSON without a byte order mark, limited to 32 nesting levels and a few thousand
 * values. Refuses duplicate keys at any level, because two parsers could then see different
 * artifacts in the same bytes.
 */
export function parseStrictJson(
  bytes: Uint8Array,
  maxDelimiters: number = MAX_DELIMITERS,
): Parsed<JsonValue> & { readonly detail?: string } {
  if (hasTooManyDelimiters(bytes, maxDelimiters))
    return {
      kind: "error",
      message: `it has more than ${maxDelimiters} brackets, colons and commas`,
    };
  let text: string;
  try {
    text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(
      bytes,
    );
  } catch {
    return { kind: "error", message: "it is not UTF-8" };
  }
  let value: JsonValue;
  try {
    // JSON.parse is not recursive, so deep nesting cannot overflow the stack.
    value = JSON.parse(text) as JsonValue;
  } catch (thrown) {
    // Keep the parser's error out of the message: it quotes the input, which may be an error page
    // with a request ID.
    return {
      kind: "error",
      message: "it is not JSON",
      detail: escaped(errorText(thrown)),
    };
  }
  const message = findViolation(text);
  return message === null ? { kind: "ok", value } : { kind: "error", message };
}

/** Counts brackets, colons and commas outside strings. */
function hasTooManyDelimiters(
  bytes: Uint8Array,
  maxDelimiters: number,
): boolean {
  let delimiters = 0;
  let isInString = false;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] ?? 0;
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString && byte === BACKSLASH) at += 1;
    else if (!isInString && isDelimiter(byte)) delimiters += 1;
    if (delimiters > maxDelimiters) return true;
  }
  return false;
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const COLON = 0x3a;
/** Curly and square brackets differ only in this bit. */
const CURLY = 0x20;
const OPENING = 0x5b;
const CLOSING = 0x5d;

function isDelimiter(byte: number): boolean {
  const square = byte & ~CURLY;
  return (
    byte === COMMA || byte === COLON || square === OPENING || square === CLOSING
  );
}

/** Matches strings and JSON's structural characters. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:]/gsu;

/**
 * Checks nesting depth and duplicate keys. `text` is valid JSON, so scanning its tokens is enough.
 */
function findViolation(text: string): string | null {
  /** The keys seen so far in each open object or array. */
  const open: Set<string>[] = [];
  let lastString = "";
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === "{" || token === "[") {
      open.push(new Set());
      if (open.length > MAX_DEPTH)
        return `it has more than ${MAX_DEPTH} levels`;
    } else if (token === "}" || token === "]") {
      open.pop();
    } else if (token === ":") {
      const name = JSON.parse(lastString) as string;
      if (open.at(-1)?.has(name) === true)
        return `an object has the field ${quoted(name)} twice`;
      open.at(-1)?.add(name);
    } else {
      lastString = token;
    }
  }
  return null;
}
