import { setImmediate as nextTurn } from "node:timers/promises";

import type { Logger } from "../../common/ports.js";
import type { GuestLine } from "../native.js";

/** A run may have a thousand lines, and writing them together would delay every other call. */
const LINES_PER_TURN = 10;

/**
 * Writes guest output to the step's logger. The sandbox has already escaped and truncated it.
 * @param hasFailed stderr is a warning only for failed runs, because many programs write all logs
 * there
 * @returns a promise if some lines are written later
 */
export function logGuestLines(
  lines: readonly GuestLine[],
  droppedLines: number,
  logger: Logger,
  hasFailed: boolean,
): Promise<void> | undefined {
  for (const { source, message, pairs } of lines.slice(0, LINES_PER_TURN)) {
    // A Map, so that guest-chosen keys such as `__proto__` have no special meaning.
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
  if (lines.length > LINES_PER_TURN)
    return nextTurn().then(() =>
      logGuestLines(
        lines.slice(LINES_PER_TURN),
        droppedLines,
        logger,
        hasFailed,
      ),
    );
  if (droppedLines > 0) logger.warn({ droppedLines }, "guest output truncated");
  return undefined;
}

/**
 * Restores tabs, which the sandbox escapes like all control characters. Go stack frames start with
 * a tab.
 */
function withTabs(text: string): string {
  return text.replaceAll("\\u{9}", "\t");
}

/**
 * Matches the first line of a crash report from Go, Rust, Python, componentize-js or `env.abort`.
 * Other log lines may precede it.
 */
const CRASH =
  /^(?:abort|panic|fatal error|Promise rejected but never handled): |^thread .* panicked at |^Traceback \(/;
const MAX_CRASH_CHARS = 200;

/**
 * Extracts a crash summary from stderr: the first line of the crash report, otherwise the first
 * line of stderr, otherwise "".
 *
 * If that line ends with a colon, as in Rust and Python, the next unindented line holds the cause.
 * The cause is appended, or returned alone if both lines together are too long.
 */
export function crashText(lines: readonly GuestLine[]): string {
  const stderr = lines
    .filter(({ source }) => source === "stderr")
    .map(({ message }) => withTabs(message));
  const start = stderr.findLastIndex((line) => CRASH.test(line));
  const [first = "", ...others] = stderr.slice(Math.max(0, start));
  const cause = first.endsWith(":")
    ? others.find((line) => /^\S/.test(line))
    : undefined;
  if (cause === undefined) return truncate(first);
  const both = `${first} ${cause}`;
  return both.length > MAX_CRASH_CHARS ? truncate(cause) : both;
}

function truncate(text: string): string {
  const characters = Array.from(text);
  if (characters.length <= MAX_CRASH_CHARS) return text;
  return `${characters.slice(0, MAX_CRASH_CHARS - 1).join("")}…`;
}
