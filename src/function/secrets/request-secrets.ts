/**
 * Keeps a request's secrets out of the log, and out of results, which are visible to anyone who can
 * read the composite resource.
 */
import { errorText } from "../../common/errors.js";
import { secretPartsJson } from "./request-json.js";
import { forEachSecret, type SecretValue } from "./secret-fields.js";
import { minSecretChars } from "./secret-forms.js";
import { createSecretMatcher, type SecretMatcher } from "./secret-matcher.js";

/**
 * Matches the response text that a refusal quotes: strings from `quoted`, and a selector's unquoted
 * labels.
 */
const QUOTED =
  /"(?:[^"\\]|\\.)*"|(?<= with labels )(?:[^"\\]|\\.)*(?= (?:in namespace |\(requirements\.\w+\[)")/gu;
const MARKER = "(redacted)";
const REDACTED = `"${MARKER}"`;
const WITHHELD = "(withheld)";

/** The search blocks the event loop. Beyond these limits, the whole text is redacted. */
const MAX_VALUES = 30_000;
const MAX_SECRETS = 1_000;
const MAX_SECRET_CHARS = 256 * 1024;
const MAX_FORMS = 20_000;
const MAX_COMPARISONS = 10_000_000;

/** The secrets that one run receives. The request is searched on first use. Neither function throws. */
export interface RunSecrets {
  /**
   * Whether the request has credentials, connection details or a Secret's values. True if it is too
   * large or too deeply nested to inspect.
   */
  readonly hasSecrets: () => boolean;
  /** Redacts the module's text for the log, and keeps its number of lines. */
  readonly redact: (text: string) => string;
}

/** @param onWithheld called once if the request cannot be searched, so that all text is withheld */
export function runSecretsOf(
  request: Uint8Array,
  onWithheld: (reason: string) => void,
): RunSecrets {
  let secrets: SecretValue[] | undefined;
  let matcher: SecretMatcher | null | undefined;
  let isWithheld = false;
  const find = () => (secrets ??= secretsOf(request, MAX_VALUES));
  return {
    hasSecrets() {
      try {
        return find().length > 0;
      } catch {
        return true;
      }
    },
    redact(text) {
      try {
        if (!isWithheld) {
          if (matcher === undefined)
            matcher = limitedMatcher(find().filter(isPrivate), MARKER);
          return matcher?.redact(text) ?? text;
        }
      } catch (thrown) {
        isWithheld = true;
        onWithheld(errorText(thrown));
      }
      return text.replace(/[^\n]+/gu, WITHHELD);
    },
  };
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
    const matcher = limitedMatcher(secretsOf(request, MAX_VALUES));
    if (matcher === null) return message;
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
    for (const secret of secretsOf(request).filter(isPrivate))
      created.add(secret);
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

function isPrivate({ kind }: SecretValue): boolean {
  return kind !== "public";
}

/**
 * Returns null if there is no secret.
 * @throws Error if there are too many
 */
function limitedMatcher(
  all: readonly SecretValue[],
  logMarker?: string,
): SecretMatcher | null {
  if (all.length === 0) return null;
  const secrets = all.filter(({ value }) => value.length >= minSecretChars);
  let chars = 0;
  for (const { isBase64, value } of secrets)
    chars += Buffer.byteLength(value, isBase64 ? "base64" : "latin1");
  if (secrets.length > MAX_SECRETS || chars > MAX_SECRET_CHARS)
    throw new Error(
      `it has ${secrets.length} secret values of ${chars} characters, expected at most ${MAX_SECRETS} of ${MAX_SECRET_CHARS}`,
    );
  const matcher = createSecretMatcher(MAX_FORMS, MAX_COMPARISONS, logMarker);
  for (const secret of secrets) matcher.add(secret);
  return matcher;
}

function secretsOf(request: Uint8Array, maxValues?: number): SecretValue[] {
  const secrets: SecretValue[] = [];
  forEachSecret(secretPartsJson(request, maxValues), (secret) => {
    // `kubectl apply` puts the last-applied annotation on every object. A Secret inside it is
    // visited separately.
    if (secret.value !== "" && secret.kind !== "applied") secrets.push(secret);
  });
  return secrets;
}
