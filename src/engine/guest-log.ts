import type { Logger } from "../common/ports.js";
import type { GuestLine } from "./native.js";

/**
 * Writes what a guest said to the step's logger. The texts are printable and bounded already.
 * @param hasFailed else its standard error is no warning: many programs log there, whatever they say
 */
export function logGuestLines(
  lines: readonly GuestLine[],
  droppedLines: number,
  logger: Logger,
  hasFailed: boolean,
): void {
  for (const { source, message, pairs } of lines) {
    // A Map, so that no key a guest chooses means anything to an object.
    const kv = new Map(pairs.map(([key, value]) => [key, withTabs(value)]));
    const fields = {
      guest: withTabs(message),
      ...(pairs.length > 0 && { kv: Object.fromEntries(kv) }),
    };
    switch (source) {
      case "debug":
        logger.debug(fields, "guest log");
        break;
      case "info":
        logger.info(fields, "guest log");
        break;
      case "warn":
        logger.warn(fields, "guest log");
        break;
      case "error":
        logger.error(fields, "guest log");
        break;
      case "stdout":
        logger.info(fields, "guest stdout");
        break;
      case "stderr":
        if (hasFailed) logger.warn(fields, "guest stderr");
        else logger.info(fields, "guest stderr");
        break;
    }
  }
  if (droppedLines > 0) logger.warn({ droppedLines }, "guest output truncated");
}

/** The sandbox escapes tabs as it does all control characters, and frames of Go's stacks begin with one. */
function withTabs(text: string): string {
  return text.replaceAll("\\u{9}", "\t");
}

/** How Go, Rust, Python and `env.abort` begin to tell of a crash; a module may have logged other things before. */
const CRASH =
  /^(?:abort|panic|fatal error): |^thread .* panicked at |^Traceback \(/;
const MAX_CRASH_CHARS = 200;

/**
 * What a module that crashed wrote to its standard error about it: the line with which its language
 * begins to tell of a crash, else the first one; "" when there is none.
 *
 * Where that ends with a colon, as in Rust and Python, the next line that is not indented says what
 * happened. It follows, or stands alone when there is no room for both.
 */
export function crashText(lines: readonly GuestLine[]): string {
  const said = lines
    .filter(({ source }) => source === "stderr")
    .map(({ message }) => withTabs(message));
  const start = said.findLastIndex((line) => CRASH.test(line));
  const [first = "", ...others] = said.slice(Math.max(0, start));
  const what = first.endsWith(":")
    ? others.find((line) => /^\S/.test(line))
    : undefined;
  if (what === undefined) return shortened(first);
  const both = `${first} ${what}`;
  return both.length > MAX_CRASH_CHARS ? shortened(what) : both;
}

function shortened(text: string): string {
  const characters = Array.from(text);
  if (characters.length <= MAX_CRASH_CHARS) return text;
  return `${characters.slice(0, MAX_CRASH_CHARS - 1).join("")}…`;
}
