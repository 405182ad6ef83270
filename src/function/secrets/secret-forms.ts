/** The encodings in which a secret may be copied to another field. */
import { isUtf8 } from "node:buffer";

import { normalize, withoutWhitespace } from "./normalized-text.js";
import { isPublicField } from "./public-details.js";
import { deeperText, type SecretValue } from "./secret-fields.js";
import { settingValuesIn } from "./settings.js";

/** One encoding of a secret, or of a part of it. */
export interface Form {
  readonly text: string;
  readonly isBase64: boolean;
}

export interface FormOptions {
  /**
   * Also finds what logs have: a truncated secret, a list of its bytes, or a part that a module
   * extracted. In a recording, that could damage ordinary fields. It ignores public JSON fields.
   */
  readonly findsLoggedForms?: boolean;
  /** Encodes only the start of each text, which is much faster and shows whether a copy may occur. */
  readonly prefixesOnly?: boolean;
}

/** Shorter values are too common to search for. */
export const minSecretChars = 8;
/** Shorter lines are mostly structure, such as `apiVersion: v1` in a kubeconfig. */
const minLineChars = 24;
/** Longer values are not searched for in URL encoding, because they do not occur in URLs. */
const maxUrlChars = 4_096;

/** With `prefixesOnly`, the length that is encoded. The end of such an encoding may have a partial escape. */
const encodedPrefixChars = 200;

/** Matches base64, also when it is wrapped across lines. */
const BASE64 = /^[\w+/\s-]*(?:={1,2}\s*)?$/u;
const URL_PASSWORD = /^[a-z][\w+.:-]*:\/\/[^/:@]*:(?<password>[^/]*)@/iu;
/** A webhook's path, which the audit log has without the rest of the URL. */
const URL_PATH = /^https?:\/\/[^/]+(?<path>\/[^?#]{16,})/iu;

/** A kubeconfig's private key, in base64. */
const KEY_DATA = /client-key-data["']?: {0,8}["']?([\w+/=]+)/gu;

/**
 * Yields the encodings of a secret. May yield duplicates, and encodings shorter than
 * {@link minSecretChars}.
 * @param depth how many texts this one is encoded in
 * @throws Error if the secret has too many levels of JSON or base64
 */
export function* formsOf(
  { value, isBase64, kind }: Omit<SecretValue, "key">,
  options: FormOptions,
  depth = 0,
): Generator<Form> {
  // Match the last-applied annotation only as a whole, because the values inside it also occur as
  // the object's ordinary fields.
  if (kind === "applied") {
    yield* wholeForms(value.trim(), options);
  } else if (isBase64 && BASE64.test(value)) {
    yield { text: value.trim(), isBase64 };
    const bytes = Buffer.from(value, "base64");
    if (isUtf8(bytes)) yield* textForms(bytes.toString(), options, depth);
    else yield* binaryForms(bytes.subarray(0, encodedLength(options)), options);
  } else {
    yield* textForms(value, options, depth);
  }
}

/** Yields the encodings of the whole text, and of its long lines, JSON leaf values and URL password. */
function* textForms(
  untrimmed: string,
  options: FormOptions,
  depth: number,
): Generator<Form> {
  const { findsLoggedForms = false } = options;
  const text = untrimmed.trim();
  if (text.length < minSecretChars) return;
  // The leaves come first, so that too many levels are refused before any is encoded.
  for (const leaf of leavesOf(parseContainer(text), findsLoggedForms))
    yield* textForms(leaf, options, deeperText(depth));
  yield* wholeForms(text, options);
  if (text.includes("\n"))
    for (const spaced of text.split("\n")) {
      const line = withoutWhitespace(spaced.slice(0, encodedLength(options)));
      if (line.length >= minLineChars && !line.startsWith("-----"))
        yield { text: line, isBase64: false };
    }
  const password = URL_PASSWORD.exec(text)?.groups?.["password"];
  if (password !== undefined) yield* wholeForms(normalize(password), options);
  if (!findsLoggedForms) return;
  yield* wholeForms(URL_PATH.exec(text)?.groups?.["path"] ?? "", options);
  for (const value of settingValuesIn(text)) yield* wholeForms(value, options);
  for (const [, value = ""] of text.matchAll(KEY_DATA)) {
    const key = { value, isBase64: true, kind: "secret" } as const;
    yield* formsOf(key, options, deeperText(depth));
  }
}

function encodedLength({ prefixesOnly }: FormOptions): number {
  return prefixesOnly ? encodedPrefixChars : Infinity;
}

function* binaryForms(bytes: Buffer, options: FormOptions): Generator<Form> {
  if (bytes.length < minSecretChars) return;
  yield* base64Forms(bytes);
  if (!options.findsLoggedForms) return;
  // Python escapes such bytes in hex, and in octal inside a protobuf message.
  for (const escape of [
    (byte: number) => `\\x${byte.toString(16).padStart(2, "0")}`,
    (byte: number) => `\\${byte.toString(8).padStart(3, "0")}`,
  ]) {
    const text = bytes
      .toString("latin1")
      .replace(/[^ -~]/gu, (one) => escape(one.charCodeAt(0)));
    yield { text: normalize(text), isBase64: false };
  }
}

function* wholeForms(whole: string, options: FormOptions): Generator<Form> {
  if (whole.length < minSecretChars) return;
  const text = whole.slice(0, encodedLength(options));
  const json = JSON.stringify(text).slice(1, -1);
  // Go's JSON encoder also escapes `&`, `<` and `>`.
  const goJson = json.replace(
    /[&<>]/gu,
    (character) => `\\u00${character.charCodeAt(0).toString(16)}`,
  );
  const forms = new Set([text, json, goJson]);
  if (whole.length <= maxUrlChars)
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

function leavesOf(json: unknown, skipsPublic: boolean): string[] {
  const leaves: string[] = [];
  const values = [json];
  for (const value of values) {
    if (typeof value === "string" || typeof value === "number")
      leaves.push(String(value));
    else if (typeof value === "object" && value !== null)
      for (const [key, member] of Object.entries(value))
        if (!skipsPublic || !isPublicField(value, key, member))
          values.push(member);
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
