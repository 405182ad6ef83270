import { setImmediate as nextTurn } from "node:timers/promises";

import type { LogFields, Logger } from "../../common/ports.js";
import { objectFrom } from "../../util/formats/json.js";
import type { GuestLine, RunReport } from "../native.js";

type Output = Pick<RunReport, "droppedLines" | "lines">;
type Redact = (text: string) => string;

/** A run may have a thousand lines, and writing them together would delay every other call. */
const LINES_PER_TURN = 10;

/**
 * Writes guest output to the step's logger. The sandbox has already split, escaped and truncated it.
 * @param hasFailed stderr is a warning only for failed runs, because many programs write all logs
 * there
 * @returns a promise if some lines are written later
 */
export function logGuestLines(
  output: Output,
  { logger, redact }: { readonly logger: Logger; readonly redact: Redact },
  hasFailed: boolean,
): Promise<void> | undefined {
  const { droppedLines, lines } = output;
  const fieldsOf = createLineRedactor(output, redact);
  function logFrom(start: number): Promise<void> | undefined {
    const end = start + LINES_PER_TURN;
    for (const line of lines.slice(start, end))
      logLine(
        line.source,
        logger.child(() => fieldsOf(line)),
        hasFailed,
      );
    if (lines.length > end) return nextTurn().then(() => logFrom(end));
    if (droppedLines > 0)
      logger.warn({ droppedLines }, "guest output truncated");
    return undefined;
  }
  return logFrom(0);
}

function logLine(
  source: GuestLine["source"],
  logger: Logger,
  hasFailed: boolean,
): void {
  switch (source) {
    case "debug":
      return logger.debug({}, "guest log");
    case "info":
      return logger.info({}, "guest log");
    case "warn":
      return logger.warn({}, "guest log");
    case "error":
      return logger.error({}, "guest log");
    case "stdout":
      return logger.info({}, "guest stdout");
    case "stderr":
      if (hasFailed) logger.warn({}, "guest stderr");
      else logger.info({}, "guest stderr");
  }
}

/** Returns a function that gives the log fields of a line. */
function createLineRedactor(
  { droppedLines, lines }: Output,
  redact: Redact,
): (line: GuestLine) => LogFields {
  const streamed = new Map<GuestLine, string>();
  // A secret can span several lines of a stream, so those are searched together.
  function redactStream(source: GuestLine["source"]): void {
    const own = lines.filter((line) => line.source === source);
    const cut = droppedLines > 0 ? ["…"] : [];
    const texts = redact(
      [...own.map(({ message }) => message), ...cut].join("\n"),
    ).split("\n");
    own.forEach((line, at) => streamed.set(line, texts[at] ?? ""));
  }
  return (line) => {
    const { message, pairs, source } = line;
    if ((source === "stdout" || source === "stderr") && !streamed.has(line))
      redactStream(source);
    const guest = withTabs(streamed.get(line) ?? redact(message));
    if (pairs.length === 0) return { guest };
    const kv = objectFrom(
      pairs.map(([key, value]) => [redact(key), withTabs(redact(value))]),
    );
    return { guest, kv };
  };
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
