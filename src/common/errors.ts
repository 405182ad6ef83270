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

/** The error message for a download or compile that does not fit in the cache. */
export const CACHE_FULL =
  "the module does not fit into the runtime's cache, and nothing more can be evicted: use a smaller module, or have the operator raise --max-cache-size";

/** Returns the message of any thrown value as one line. Never throws. */
export function errorText(thrown: unknown): string {
  return joinLines(thrown instanceof Error ? thrown.message : String(thrown));
}

/** Replaces each line break, with the whitespace around it, by one space. */
export function joinLines(text: string): string {
  return text.replace(/\s+/gu, (run) => (/[\r\n]/u.test(run) ? " " : run));
}

/** A message followed by its detail, for logs and the CLI. Results omit the detail. */
export function appendDetail(
  message: string,
  detail: string | undefined,
): string {
  return detail === undefined ? message : `${message} (${detail})`;
}

/** Returns the errno code of an error, such as `EACCES`, or `unknown error` if it has none. */
export function errnoOf(error: unknown): string {
  const code =
    error instanceof Error && "code" in error ? error.code : undefined;
  return typeof code === "string" ? code : "unknown error";
}

/** Whether no file descriptor was free. Such an error says nothing about the file or the disk. */
export function isOutOfFileDescriptors(error: unknown): boolean {
  return ["EMFILE", "ENFILE"].includes(errnoOf(error));
}

/**
 * Escapes untrusted text for use in a message, and truncates it to `maxChars` UTF-16 code units
 * (default 120). Control, format and line-separator characters, unusual whitespace, quotes and
 * backslashes are escaped as in JSON. The text then cannot forge a log line or reorder or hide the
 * surrounding text, and a trailing no-break space is visible.
 */
export function escaped(text: string, maxChars = 120): string {
  const head = text.length > maxChars ? `${text.slice(0, maxChars)}…` : text;
  return head.replace(/(?! )["\\\p{C}\p{Z}]/gu, escapeCharacter);
}

/** Like {@link escaped}, with double quotes around the result. */
export function quoted(text: string, maxChars = 120): string {
  return `"${escaped(text, maxChars)}"`;
}

/**
 * Sanitizes untrusted text that is a standalone value, and truncates it to `maxChars` UTF-16 code
 * units. Control, format and line-separator characters become `\u{…}`, as in the sandbox's output.
 * Quotes, backslashes and tabs are kept.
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

/**
 * Joins up to `maxNames` distinct names and appends "and N more". The names must already be
 * escaped.
 */
export function listed(names: Iterable<string>, maxNames = 10): string {
  const all = [...new Set(names)];
  const more =
    all.length > maxNames ? ` and ${all.length - maxNames} more` : "";
  return all.slice(0, maxNames).join(", ") + more;
}
