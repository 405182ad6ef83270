/**
 * A percent-encoded slash, backslash or dot. Servers differ in whether they decode it before
 * routing.
 */
const ENCODED_SEPARATOR = /%(?:2f|5c|2e)/iu;
/**
 * A dot segment with optional parameters. Servlet containers drop the parameters, so `/a/..;/b` is
 * `/b`.
 */
const DOT_SEGMENT = /^\.{1,2}(?:;|%3b|$)/iu;

/** Whether a URL path contains escapes that some servers treat as separators or dot segments. */
export function hasEncodedSeparator(path: string): boolean {
  return ENCODED_SEPARATOR.test(path);
}

/** Whether a URL path has a segment that some servers treat as `.` or `..`. */
export function hasDotSegment(path: string): boolean {
  return path.split("/").some((segment) => DOT_SEGMENT.test(segment));
}
