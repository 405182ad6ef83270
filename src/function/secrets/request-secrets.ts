/**
 * Keeps a request's secrets out of the log, and out of results, which are visible to anyone who can
 * read the composite resource.
 */
import { errorText } from "../../common/errors.js";
import { secretPartsJson } from "./request-json.js";
import {
  forEachSecret,
  isSecretInLog,
  type SecretValue,
} from "./secret-fields.js";
import { minSecretChars } from "./secret-forms.js";
import {
  createSecretMatcher,
  type MatcherOptions,
  type SecretMatcher,
} from "./secret-matcher.js";

/**
 * Matches the response text that a refusal quotes: strings from `quoted`, and a selector's unquoted
 * labels.
 */
const QUOTED =
  /"(?:[^"\\]|\\.)*"|(?<= with labels )(?:[^"\\]|\\.)*(?= (?:in namespace |\(requirements\.\w+\[)")/gu;
export const REDACTED_IN_LOG = "(redacted)";
const REDACTED = `"${REDACTED_IN_LOG}"`;
const WITHHELD = "(withheld)";

/** Beyond these limits, the whole text is withheld. */
export interface SearchLimits extends Pick<
  MatcherOptions,
  "maxComparisons" | "maxFormChars" | "maxForms"
> {
  readonly maxValues: number;
  /** The number and total length of the distinct secrets. */
  readonly maxSecrets: number;
  readonly maxSecretChars: number;
}

/** The search blocks the event loop, and so every other call. */
export const SERVER_LIMITS: SearchLimits = {
  maxValues: 30_000,
  maxSecrets: 1_000,
  maxSecretChars: 256 * 1024,
  maxForms: 20_000,
  maxFormChars: 8 * 1024 * 1024,
  maxComparisons: 10_000_000,
};

/** A command has no other callers to delay. */
export const COMMAND_LIMITS: SearchLimits = {
  maxValues: 3_000_000,
  maxSecrets: 50_000,
  maxSecretChars: 16 * 1024 * 1024,
  maxForms: 1_000_000,
  maxFormChars: 256 * 1024 * 1024,
  maxComparisons: 1_000_000_000,
};

/** The secrets that one run receives. The request is searched on first use. No function throws. */
export interface RunSecrets {
  /**
   * Whether the request has credentials, connection details or a Secret's values. True if it is too
   * large or too deeply nested to inspect.
   */
  readonly hasSecrets: () => boolean;
  /** Redacts the module's text for the log, and keeps its number of lines. */
  readonly redact: (text: string) => string;
  /** Frees the search's index, which can take megabytes. The next use builds it again. */
  readonly dropIndex: () => void;
}

/**
 * @param onWithheld called once if the request cannot be searched, so that all text is withheld
 * @param isRedacted selects the secrets to search for
 */
export function runSecretsOf(
  request: Uint8Array,
  limits: SearchLimits,
  onWithheld?: (reason: string) => void,
  isRedacted = isSecretInLog,
): RunSecrets {
  let secrets: SecretValue[] | undefined;
  let probe: SecretMatcher | undefined;
  let matcher: SecretMatcher | undefined;
  let isWithheld = false;
  const find = () => (secrets ??= secretsOf(request, limits));
  const index = (prefixesOnly: boolean) =>
    limitedMatcher(find().filter(isRedacted), limits, {
      findsLoggedForms: true,
      lineMarker: REDACTED_IN_LOG,
      prefixesOnly,
    });
  // Nearly every text has no secret, and a full index takes milliseconds.
  function search(text: string): string {
    if (find().length === 0) return text;
    if (matcher === undefined && (probe ??= index(true)).redact(text) === text)
      return text;
    return (matcher ??= index(false)).redact(text);
  }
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
        if (!isWithheld) return search(text);
      } catch (thrown) {
        isWithheld = true;
        onWithheld?.(errorText(thrown));
      }
      return text.replace(/[^\n]+/gu, WITHHELD);
    },
    dropIndex() {
      secrets = probe = matcher = undefined;
    },
  };
}

/**
 * The log's redaction, for the messages of a command.
 * @param isPublic selects further values that are not redacted
 */
export function secretRedactor(
  request: Uint8Array,
  isPublic?: (secret: SecretValue) => boolean,
): RunSecrets["redact"] {
  return runSecretsOf(
    request,
    COMMAND_LIMITS,
    undefined,
    (secret) => isSecretInLog(secret) && !isPublic?.(secret),
  ).redact;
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
  limits: SearchLimits,
): string {
  if (!message.includes('"')) return message;
  try {
    const secrets = secretsOf(request, limits);
    if (secrets.length === 0) return message;
    const matcher = limitedMatcher(secrets, limits);
    return message.replace(QUOTED, (text) =>
      mayBeSecret(text, matcher) ? REDACTED : text,
    );
  } catch {
    return message.replace(QUOTED, REDACTED);
  }
}

function mayBeSecret(quotedText: string, secrets: SecretMatcher): boolean {
  const json = quotedText.startsWith('"') ? quotedText : `"${quotedText}"`;
  const text = JSON.parse(json) as string;
  return text.endsWith("…") || secrets.redact(text) !== text;
}

/** @throws Error if there are too many distinct secrets */
function limitedMatcher(
  all: readonly SecretValue[],
  limits: SearchLimits,
  options: MatcherOptions = {},
): SecretMatcher {
  const { maxSecretChars, maxSecrets } = limits;
  // A provider-kubernetes Object alone has four copies of its Secret.
  const distinct = new Map<string, SecretValue>();
  for (const one of all)
    if (one.value.length >= minSecretChars)
      distinct.set(`${one.isBase64 ? "base64" : "text"} ${one.value}`, one);
  let chars = 0;
  for (const { isBase64, value } of distinct.values())
    chars += Buffer.byteLength(value, isBase64 ? "base64" : "latin1");
  if (distinct.size > maxSecrets || chars > maxSecretChars)
    throw new Error(
      `it has ${distinct.size} secret values of ${chars} characters, expected at most ${maxSecrets} of ${maxSecretChars}`,
    );
  const matcher = createSecretMatcher({ ...limits, ...options });
  for (const secret of distinct.values()) matcher.add(secret);
  return matcher;
}

function secretsOf(
  request: Uint8Array,
  { maxValues }: SearchLimits,
): SecretValue[] {
  const secrets: SecretValue[] = [];
  forEachSecret(secretPartsJson(request, maxValues), (secret) => {
    // `kubectl apply` puts the last-applied annotation on every object. A Secret inside it is
    // visited separately.
    if (secret.value !== "" && secret.kind !== "applied") secrets.push(secret);
    // The values in JSON text have not been counted yet.
    if (secrets.length > maxValues)
      throw new Error(`it has more than ${maxValues} values`);
  });
  return secrets;
}
