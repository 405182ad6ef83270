/**
 * The base of every error this program throws on purpose.
 *
 * Each folder has one subclass with its own union of codes; only `src/function/` turns them into
 * fatal results or gRPC statuses. `message` is one line, lower case, no full stop, and safe to show
 * to an XR author. `detail` is for the operator's log only.
 */
export abstract class WasmFunctionError<C extends string> extends Error {
  abstract override readonly name: string;
  readonly code: C;
  readonly detail: string | undefined;

  constructor(
    code: C,
    message: string,
    options: { cause?: unknown; detail?: string } = {},
  ) {
    super(
      message,
      options.cause === undefined ? undefined : { cause: options.cause },
    );
    this.code = code;
    this.detail = options.detail;
  }
}

/** Why a download or a compile is refused. */
export const CACHE_FULL =
  "the module does not fit into the runtime's cache, and nothing more can be evicted: use a smaller module, or have the operator raise --max-cache-size";

/** The text of anything that was thrown, on one line. Never throws. */
export function errorText(thrown: unknown): string {
  const text = thrown instanceof Error ? thrown.message : String(thrown);
  return text.replace(/\s*[\r\n]+\s*/g, " ");
}

/** A message followed by its detail, for logs and the CLI. Results omit the detail. */
export function appendDetail(
  message: string,
  detail: string | undefined,
): string {
  return detail === undefined ? message : `${message} (${detail})`;
}

/** The operating system's name for a failure, such as `EACCES`; `unknown error` when it has none. */
export function errnoOf(error: unknown): string {
  const code =
    error instanceof Error && "code" in error ? error.code : undefined;
  return typeof code === "string" ? code : "unknown error";
}

/**
 * Text from outside, fit for a message: the first `maxChars` UTF-16 units (default 120), with
 * control, format and line-separator characters, odd blanks, quotes and backslashes escaped as in
 * JSON, so that it can neither forge a log line nor reorder or hide what surrounds it, and a no-break
 * space at its end is seen.
 */
export function escaped(text: string, maxChars = 120): string {
  const head = text.length > maxChars ? `${text.slice(0, maxChars)}…` : text;
  return head.replace(/(?! )["\\\p{C}\p{Z}]/gu, escapeCharacter);
}

/** As {@link escaped}, in double quotes. */
export function quoted(text: string, maxChars = 120): string {
  return `"${escaped(text, maxChars)}"`;
}

/**
 * Text from outside that is a value by itself: the first `maxChars` UTF-16 units, with control,
 * format and line-separator characters as `\u{…}`, as the sandbox writes them. Quotes, backslashes
 * and tabs stay.
 */
export function printable(text: string, maxChars: number): string {
  const head = text.length > maxChars ? `${text.slice(0, maxChars)}…` : text;
  if (!/[^ -~]/u.test(head)) return head;
  return head.replace(/(?!\t)[\p{C}\p{Zl}\p{Zp}]/gu, (character) => {
    return `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
  });
}

function escapeCharacter(character: string): string {
  if (character === '"' || character === "\\") return `\\${character}`;
  const units = Array.from({ length: character.length }, (_, i) =>
    character.charCodeAt(i),
  );
  return units
    .map((unit) => `\\u${unit.toString(16).padStart(4, "0")}`)
    .join("");
}

/** The first of many names, which are fit for a message already, and how many more there are. */
export function listed(names: Iterable<string>, maxNames = 10): string {
  const all = [...new Set(names)];
  const more =
    all.length > maxNames ? ` and ${all.length - maxNames} more` : "";
  return all.slice(0, maxNames).join(", ") + more;
}
