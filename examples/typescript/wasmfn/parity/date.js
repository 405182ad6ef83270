/** Parses two formats that Node.js accepts and the engine does not. */
import { wrap, wrapConstructor } from "./wrap.js";

const { parse } = Date;

wrapConstructor("Date", (create, args) =>
  create(args.length === 1 ? [normalize(args[0])] : args),
);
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
