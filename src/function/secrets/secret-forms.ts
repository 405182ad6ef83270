/** The encodings in which a secret may be copied to another field. */
import { isUtf8 } from "node:buffer";

import { normalize, withoutWhitespace } from "./normalized-text.js";
import type { SecretValue } from "./secret-fields.js";

/** One encoding of a secret, or of a part of it. */
export interface Form {
  readonly text: string;
  readonly isBase64: boolean;
}

/** Shorter values are too common to search for. */
export const minSecretChars = 8;
/** Shorter lines are mostly structure, such as `apiVersion: v1` in a kubeconfig. */
const minLineChars = 24;
/** Longer values are not searched for in URL encoding, because they do not occur in URLs. */
const maxUrlChars = 4_096;

/** Matches base64, also when it is wrapped across lines. */
const BASE64 = /^[\w+/\s-]*={0,2}\s*$/u;
const URL_PASSWORD = /^[a-z][\w+.:-]*:\/\/[^/:@]*:(?<password>[^/]*)@/iu;
/**
 * What a module extracts from a value: a webhook's path, which the audit log has without the rest of
 * the URL, and a secret setting of an INI or YAML file or a connection string.
 */
const EXTRACTED =
  /^https?:\/\/[^/]+(\/[^?#]{16,})|(?:secret|password|pwd|token|sig|(?:access|account|api|secret)_?key)["']? {0,8}[=:] {0,8}["']?([^\s"'&;]+)/giu;

/**
 * Yields the encodings of a secret. May yield duplicates, and encodings shorter than
 * {@link minSecretChars}.
 * @param isForLog adds the {@link EXTRACTED} parts, which could damage a recording's ordinary fields
 */
export function* formsOf(
  { value, isBase64, kind }: SecretValue,
  isForLog = false,
): Generator<Form> {
  // Match the last-applied annotation only as a whole, because the values inside it also occur as
  // the object's ordinary fields.
  if (kind === "applied") {
    yield* wholeForms(value.trim());
  } else if (isBase64 && BASE64.test(value)) {
    yield { text: value.trim(), isBase64 };
    const bytes = Buffer.from(value, "base64");
    if (isUtf8(bytes)) yield* textForms(bytes.toString(), isForLog);
    else if (bytes.length >= minSecretChars) yield* base64Forms(bytes);
  } else {
    yield* textForms(value, isForLog);
  }
}

/** Yields the encodings of the whole text, and of its long lines, JSON leaf values and URL password. */
function* textForms(untrimmed: string, isForLog: boolean): Generator<Form> {
  const text = untrimmed.trim();
  if (text.length < minSecretChars) return;
  yield* wholeForms(text);
  if (text.includes("\n"))
    for (const line of text.split("\n").map(withoutWhitespace))
      if (line.length >= minLineChars && !line.startsWith("-----"))
        yield { text: line, isBase64: false };
  for (const leaf of leavesOf(parseContainer(text)))
    yield* textForms(leaf, isForLog);
  const password = URL_PASSWORD.exec(text)?.groups?.["password"];
  if (password !== undefined) yield* wholeForms(normalize(password));
  if (!isForLog) return;
  for (const [, path, setting = ""] of text.matchAll(EXTRACTED))
    yield* wholeForms(path ?? setting);
}

function* wholeForms(text: string): Generator<Form> {
  if (text.length < minSecretChars) return;
  const json = JSON.stringify(text).slice(1, -1);
  // Go's JSON encoder also escapes `&`, `<` and `>`.
  const goJson = json.replace(
    /[&<>]/gu,
    (character) => `\\u00${character.charCodeAt(0).toString(16)}`,
  );
  const forms = new Set([text, json, goJson]);
  if (text.length <= maxUrlChars)
    forms
      .add(encodeURIComponent(Buffer.from(text).toString()))
      .add(text.replaceAll(" ", "+"));
  for (const form of forms) {
    yield { text: form, isBase64: false };
    yield { text: withoutWhitespace(form), isBase64: false };
  }
  yield { text: normalize(text), isBase64: false };
  yield* base64Forms(Buffer.from(text));
}

/** Null unless the text is a JSON object or array. */
function parseContainer(text: string): unknown {
  if (!text.startsWith("{") && !text.startsWith("[")) return null;
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

function leavesOf(json: unknown): string[] {
  const leaves: string[] = [];
  const values = [json];
  for (const value of values) {
    if (typeof value === "string" || typeof value === "number")
      leaves.push(String(value));
    else if (typeof value === "object" && value !== null)
      for (const member of Object.values(value)) values.push(member);
  }
  return leaves;
}

/**
 * Returns the base64 substrings that these bytes produce inside any larger encoded value: one for
 * each of the three byte alignments, in the standard and URL-safe alphabets.
 */
function base64Forms(bytes: Buffer): Form[] {
  return [0, 1, 2].flatMap((offset) => {
    const padded = Buffer.concat([Buffer.alloc(offset), bytes]);
    const first = Math.ceil((offset * 8) / 6);
    const end = Math.floor((padded.length * 8) / 6);
    return (["base64", "base64url"] as const).map((alphabet) => ({
      text: padded.toString(alphabet).slice(first, end),
      isBase64: true,
    }));
  });
}
