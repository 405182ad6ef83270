/** One authentication challenge from the `WWW-Authenticate` header of a 401. */
export interface Challenge {
  /** Lower case. */
  readonly scheme: string;
  /** Keyed by lower-case name. Empty if the scheme has no parameters or a token68. */
  readonly params: ReadonlyMap<string, string>;
}

const MAX_CHARS = 8 * 1024;
const MAX_CHALLENGES = 16;

const SEPARATORS = /[ \t,]*/y;
const SCHEME = /(?<scheme>[\w!#$%&'*+.^`|~-]+)(?=[ \t,]|$)/y;
const WHITESPACE = /[ \t]+(?=[^ \t,])/y;
const TOKEN_68 = /[A-Za-z0-9._~+/-]+=*(?=[ \t]*(?:,|$))/y;
const PARAM =
  /(?<name>[\w!#$%&'*+.^`|~-]+)[ \t]*=[ \t]*(?:(?<token>[\w!#$%&'*+.^`|~-]+)|"(?<quoted>(?:[^"\\]|\\.)*)")(?=[ \t]*(?:,|$))/y;

/**
 * Parses `WWW-Authenticate` values per RFC 9110, section 11.6.1. A value that is malformed or
 * repeats a parameter is ignored entirely. Returns no challenges if there are more than 8 KiB or 16
 * challenges.
 * @param headerValues one per header line, in order
 */
export function parseChallenges(
  headerValues: readonly string[],
): readonly Challenge[] {
  const chars = headerValues.reduce((sum, { length }) => sum + length, 0);
  if (chars > MAX_CHARS) return [];
  const challenges = headerValues.flatMap((value) => parseValue(value) ?? []);
  return challenges.length > MAX_CHALLENGES ? [] : challenges;
}

function parseValue(text: string): Challenge[] | undefined {
  const challenges: Challenge[] = [];
  let params = new Map<string, string>();
  let position = 0;
  while (position < text.length) {
    take(SEPARATORS);
    if (position === text.length) break;
    // After a comma, `name=` continues the previous challenge. Anything else starts a new one.
    if (challenges.length > 0 && takeParam()) continue;
    const scheme = take(SCHEME)?.["scheme"];
    if (scheme === undefined) return undefined;
    params = new Map();
    challenges.push({ scheme: scheme.toLowerCase(), params });
    const hasNoParams = take(WHITESPACE) === undefined;
    if (!hasNoParams && take(TOKEN_68) === undefined && !takeParam())
      return undefined;
  }
  return challenges;

  function takeParam(): boolean {
    const start = position;
    const groups = take(PARAM);
    const name = groups?.["name"]?.toLowerCase();
    if (name === undefined || params.has(name)) {
      position = start;
      return false;
    }
    const quoted = groups?.["quoted"]?.replace(/\\(.)/g, "$1");
    params.set(name, quoted ?? groups?.["token"] ?? "");
    return true;
  }

  /** Matches at the current position, advances past the match and returns its groups. */
  function take(pattern: RegExp): Record<string, string> | undefined {
    pattern.lastIndex = position;
    const match = pattern.exec(text);
    if (match === null) return undefined;
    position = pattern.lastIndex;
    return match.groups ?? {};
  }
}
