/**
 * Keeps a request's secrets out of results, which are visible to anyone who can read the composite
 * resource. These functions decode the whole request, so call them only after a failure.
 */
import { requestJson } from "./request-json.js";
import { forEachSecret, type SecretValue } from "./secret-fields.js";
import { createSecretMatcher, type SecretMatcher } from "./secret-matcher.js";

/**
 * Matches the response text that a refusal quotes: strings from `quoted`, and a selector's unquoted
 * labels.
 */
const QUOTED =
  /"(?:[^"\\]|\\.)*"|(?<= with labels )(?:[^"\\]|\\.)*(?= (?:in namespace |\(requirements\.\w+\[)")/gu;
const REDACTED = '"(redacted)"';

/** Indexing secrets blocks the event loop. Beyond these limits, everything quoted is redacted. */
const MAX_SECRETS = 1_000;
const MAX_SECRET_CHARS = 256 * 1024;
const MAX_FORMS = 20_000;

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
 * Redacts each quoted string in `message` that contains a secret of the request, or that was
 * truncated and so may end in a partial secret. Other strings are kept, because users match on the
 * text of policy refusals. Redacts all quoted strings when the request cannot be inspected. Never
 * throws.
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
    const matcher = createSecretMatcher(MAX_FORMS);
    for (const secret of secrets) matcher.add(secret);
    return message.replace(QUOTED, (text) =>
      mayBeSecret(text, matcher) ? REDACTED : text,
    );
  } catch {
    return message.replace(QUOTED, REDACTED);
  }
}

/**
 * Returns a function that redacts a RunFunctionRequest's secrets in a text. It redacts the whole
 * text when the request cannot be inspected. Neither throws. For commands only: it has no limits
 * that protect the event loop.
 */
export function secretRedactor(request: Uint8Array): (text: string) => string {
  let matcher: SecretMatcher | undefined;
  const index = () => {
    const created = createSecretMatcher();
    for (const secret of secretsOf(request))
      if (secret.kind !== "public") created.add(secret);
    return created;
  };
  return (text) => {
    try {
      matcher ??= index();
      return matcher.redact(text);
    } catch {
      return REDACTED;
    }
  };
}

function mayBeSecret(quotedText: string, secrets: SecretMatcher): boolean {
  const json = quotedText.startsWith('"') ? quotedText : `"${quotedText}"`;
  const text = JSON.parse(json) as string;
  return text.endsWith("…") || secrets.redact(text) !== text;
}

function secretsOf(request: Uint8Array): SecretValue[] {
  const secrets: SecretValue[] = [];
  forEachSecret(requestJson(request), (secret) => {
    // `kubectl apply` puts the last-applied annotation on every object. A Secret inside it is
    // visited separately.
    if (secret.value !== "" && secret.kind !== "applied") secrets.push(secret);
  });
  return secrets;
}
