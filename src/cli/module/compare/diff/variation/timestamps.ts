/** Finds the varying timestamps in a field, and expresses them as offsets from their calls. */
import { type Both, mapSides } from "../../sides.js";
import { commonItems, type Interval } from "./evidence.js";
import {
  allValues,
  areEqual,
  mapValues,
  type Observations,
  valuesOf,
} from "./observations.js";

/** RFC 3339, also with other separators or none. A time zone stays part of the surrounding text. */
const CALENDAR =
  /(2\d{3})[-/.]?([01]\d)[-/.]?([0-3]\d)[-Tt_ ]?([0-2]\d)[-:.]?([0-5]\d)[-:.]?([0-5]\d)/u;
const RFC_1123 =
  /[A-Z][a-z]{2}, \d\d (?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec) 2\d{3} [0-2]\d:[0-5]\d:[0-5]\d/u;
/** Seconds, milliseconds, microseconds or nanoseconds since 1970. */
const UNIX = /(?<![a-f])[12]\d{9}(?:\d{3}){0,3}(?![a-f])/u;
const TIMESTAMP = new RegExp(
  String.raw`(?<!\d)(?:${CALENDAR.source}|${RFC_1123.source}|${UNIX.source})(?:\.\d+)?(?!\d)`,
  "gu",
);
const WHOLE_CALENDAR = new RegExp(`^${CALENDAR.source}$`, "u");
const FRACTION = /(?<=\d\d:\d\d:\d\d|\d{6})\.\d+$/u;

/** A function may truncate the time to a day, an hour or a minute. */
const COARSE_RESOLUTIONS_MS = [86_400_000, 3_600_000, 60_000];
const SECOND_MS = 1_000;
/** The clock of a container's virtual machine differs slightly from the host's. */
const CLOCK_SKEW_MS = 250;

interface Timestamps {
  /** The texts, with the format of each varying timestamp in its place. */
  readonly masked: Observations<string>;
  /** For each timestamp of the text, its possible offsets from each call, in milliseconds. */
  readonly offsets: readonly Both<readonly Interval[]>[];
  /** Which timestamps have fractional seconds. Most formats omit a fraction of zero. */
  readonly precision: Both<readonly string[]>;
}

export function findTimestamps(texts: Observations<string>): Timestamps {
  const matches = mapValues(texts, (text) => [
    ...(text.match(TIMESTAMP) ?? []),
  ]);
  const constant = mapSides(valuesOf(matches), commonItems);
  const varying = mapValues(matches, (all, side) =>
    all.filter((one) => !constant[side].has(one)),
  );
  const counts = allValues(varying).map(({ length }) => length);
  // Random digits sometimes look like a timestamp.
  if (!areEqual(counts))
    return { masked: texts, offsets: [], precision: { old: [], new: [] } };
  return {
    masked: mapValues(texts, (text, side) =>
      text.replace(TIMESTAMP, (one) =>
        constant[side].has(one) ? one : formatOf(one),
      ),
    ),
    offsets: Array.from({ length: counts[0] ?? 0 }, (_, index) =>
      offsetsOf(mapValues(varying, (all) => unixMsOf(all[index] ?? ""))),
    ),
    precision: valuesOf(
      mapValues(varying, (all) => all.map((one) => FRACTION.test(one)).join()),
    ),
  };
}

/** Whether a single offset explains a timestamp in every call of both sides. */
export function hasOneOffset(offsets: Both<readonly Interval[]>): boolean {
  const all = [...offsets.old, ...offsets.new];
  return (
    Math.max(...all.map(({ min }) => min)) <=
    Math.min(...all.map(({ max }) => max))
  );
}

function formatOf(timestamp: string): string {
  return timestamp.replace(FRACTION, "").replace(/\d|[A-Z][a-z]{2}/gu, "#");
}

/** Ignores fractional seconds. */
function unixMsOf(timestamp: string): number {
  const whole = timestamp.replace(FRACTION, "");
  if (WHOLE_CALENDAR.test(whole))
    return Date.parse(whole.replace(CALENDAR, "$1-$2-$3T$4:$5:$6Z"));
  if (RFC_1123.test(whole)) return Date.parse(`${whole} GMT`);
  return Number(whole.slice(0, 10)) * SECOND_MS;
}

function offsetsOf(times: Observations<number>): Both<Interval[]> {
  const all = allValues(times);
  // Within one second, a precise timestamp can look like a whole minute.
  const candidates = areEqual(valuesOf(times).old) ? [] : COARSE_RESOLUTIONS_MS;
  const isTruncatedTo = (unitMs: number) =>
    all.every((one) => one % unitMs === 0);
  const resolutionMs = candidates.find(isTruncatedTo) ?? SECOND_MS;
  return mapSides(times, (own) =>
    own.map(({ call, value }) => ({
      min: value - call.endUnixMs - CLOCK_SKEW_MS,
      max: value + resolutionMs - call.startUnixMs + CLOCK_SKEW_MS,
    })),
  );
}
