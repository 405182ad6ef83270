import type { HttpResponse } from "./transport.js";

/** A parsed `Retry-After` header. */
export type RetryAfter =
  | { readonly kind: "delay"; readonly delayMs: number }
  /** `atMs` is wall-clock time, comparable to `Clock.nowMs`. */
  | { readonly kind: "date"; readonly atMs: number };

const SECONDS = /^[0-9]{1,10}$/u;
/** RFC 9110's IMF-fixdate. The obsolete date formats are not supported. */
const HTTP_DATE =
  /^[A-Z][a-z]{2}, [0-9]{2} [A-Z][a-z]{2} [0-9]{4} [0-9]{2}:[0-9]{2}:[0-9]{2} GMT$/u;

/** Parses `Retry-After`. Returns null if the header is missing, repeated or malformed. */
export function retryAfterOf(response: HttpResponse): RetryAfter | null {
  const [text, ...others] = response.headers("retry-after");
  if (text === undefined || others.length > 0) return null;
  if (SECONDS.test(text))
    return { kind: "delay", delayMs: Number(text) * 1_000 };
  const atMs = HTTP_DATE.test(text) ? Date.parse(text) : NaN;
  return Number.isNaN(atMs) ? null : { kind: "date", atMs };
}
