import { isIPv4, isIPv6 } from "node:net";

import { parseUrl } from "../../util/formats/url.js";

/** Tests a string against a `format`, in linear time. */
export type Format = (text: string) => boolean;

const URI =
  /^[a-z][a-z0-9+.-]*:(?:[a-z0-9._~:/?#[\]@!$&'()*+,;=-]|%[0-9a-f]{2})*$/i;
const LABEL = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/i;
const DATE = /^(?<year>\d{4})-(?<month>\d\d)-(?<day>\d\d)$/;
const TIME =
  /^(?:[01]\d|2[0-3]):[0-5]\d:(?:[0-5]\d|60)(?:\.\d+)?(?:z|[+-](?:[01]\d|2[0-3]):[0-5]\d)$/i;
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/** The supported `format` values. Others are ignored. */
export const formats: ReadonlyMap<string, Format> = new Map([
  ["uri", (text) => URI.test(text) && parseUrl(text) !== null],
  ["email", isEmail],
  ["ipv4", isIPv4],
  ["ipv6", (text) => isIPv6(text) && !text.includes("%")],
  ["hostname", isHostname],
  ["date", isDate],
  ["date-time", isDateTime],
  ["uuid", (text) => UUID.test(text)],
]);

function isEmail(text: string): boolean {
  const at = text.lastIndexOf("@");
  const host = text.slice(at + 1);
  return (
    /^[^\s@]+$/.test(text.slice(0, Math.max(0, at))) &&
    (isHostname(host) || /^\[[\x21-\x5a\x5e-\x7e]+\]$/.test(host))
  );
}

function isHostname(text: string): boolean {
  return (
    text.length <= 253 && text.split(".").every((label) => LABEL.test(label))
  );
}

function isDate(text: string): boolean {
  const { year, month, day } = DATE.exec(text)?.groups ?? {};
  const date = new Date(0);
  date.setUTCFullYear(Number(year), Number(month) - 1, Number(day));
  // An out-of-range day rolls over into the next month.
  return date.getUTCMonth() === Number(month) - 1 && Number(day) > 0;
}

function isDateTime(text: string): boolean {
  return (
    /^[t ]$/i.test(text.charAt(10)) &&
    isDate(text.slice(0, 10)) &&
    TIME.test(text.slice(11))
  );
}
