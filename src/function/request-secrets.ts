/**
 * Keeps a request's secrets out of results, which anyone who can read the composite resource sees. The
 * request is decoded for this, so call these functions only after a failure.
 */
import { requestJson } from "./recording/request-json.js";
import { forEachSecret } from "./recording/secret-fields.js";
import {
  createSecretTexts,
  type SecretTexts,
} from "./recording/secret-texts.js";

/** What a refusal quotes from a response: strings from `quoted`, and a selector's labels, which have no quotes. */
const QUOTED =
  /"(?:[^"\\]|\\.)*"|(?<= with labels )(?:[^"\\]|\\.)*(?= (?:in namespace |\(requirements\.\w+\[)")/gu;
const REDACTED = '"(redacted)"';

/** Indexing secrets blocks the event loop. Beyond these limits, everything quoted is redacted. */
const MAX_SECRETS = 1_000;
const MAX_SECRET_CHARS = 256 * 1024;

/**
 * Whether a RunFunctionRequest contains credentials, connection details or a Secret's values. True
 * for a request that is too large or too deeply nested to inspect. Never throws.
 */
export function containsSecrets(request: Uint8Array): boolean {
  try {
    return secretsOf(request).length > 0;
  } catch {
    return true;
  }
}

/**
 * Redacts each quoted string in `message` that contains a secret of the request, or that was truncated
 * and so may end in part of one. Other strings stay, because users match on policy refusals. Redacts
 * all of them when the request cannot be inspected. Never throws.
 */
export function redactQuotedSecrets(
  message: string,
  request: Uint8Array,
): string {
  if (!message.includes('"')) return message;
  try {
    const secrets = secretsOf(request);
    if (secrets.length === 0) return message;
    const chars = secrets.reduce((sum, { value }) => sum + value.length, 0);
    if (secrets.length > MAX_SECRETS || chars > MAX_SECRET_CHARS)
      return message.replace(QUOTED, REDACTED);
    const texts = createSecretTexts();
    for (const { value, isBase64 } of secrets) texts.add(value, isBase64);
    return message.replace(QUOTED, (text) =>
      mayBeSecret(text, texts) ? REDACTED : text,
    );
  } catch {
    return message.replace(QUOTED, REDACTED);
  }
}

function mayBeSecret(quotedText: string, secrets: SecretTexts): boolean {
  const json = quotedText.startsWith('"') ? quotedText : `"${quotedText}"`;
  const text = JSON.parse(json) as string;
  return text.endsWith("…") || secrets.without(text) !== text;
}

interface Secret {
  readonly value: string;
  readonly isBase64: boolean;
}

function secretsOf(request: Uint8Array): Secret[] {
  const secrets: Secret[] = [];
  forEachSecret(requestJson(request), (value, shape) => {
    // Every object from `kubectl apply` has that annotation. A Secret in it is visited separately.
    if (value !== "" && shape !== "applied")
      secrets.push({ value, isBase64: shape === "base64" });
  });
  return secrets;
}
