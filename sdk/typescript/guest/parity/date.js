/** Parses two formats that Node.js accepts and the engine does not, and reports code that reads the clock during the build. */
import { isTraced, reportToBuild } from "../denials.js";
import { callersOf, isOwn } from "../origin.js";
import { wrap, wrapConstructor } from "./wrap.js";

const { now, parse } = Date;

wrapConstructor("Date", (create, args) => {
  if (isTraced && args.length === 0) reportClockRead();
  return create(args.length === 1 ? [normalize(args[0])] : args);
});
Date.now = () => {
  if (isTraced) reportClockRead();
  return now();
};
wrap(Date, "parse", (call, [text]) => call([normalize(text)]));

/**
 * @param {unknown} value
 * @returns {unknown}
 */
function normalize(value) {
  if (typeof value !== "string" || !Number.isNaN(parse(value))) return value;
  // RFC 3339 allows a lowercase "t" and "z".
  if (/^\d{4}-\d\d-\d\d/.test(value)) return value.toUpperCase();
  // A month and a year, such as "January 2024".
  return value.replace(/^([a-z]{3,}),? (\d{4})$/i, "$1 1 $2");
}

/** @returns {void} */
function reportClockRead() {
  const callers = callersOf(new Error());
  const location = callers.find(isOwn) ?? callers[0];
  if (location !== undefined) reportToBuild({ kind: "clock", location });
}
