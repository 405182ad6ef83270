/** A slash, a backslash or a dot that not every server sees before it decodes. */
const HIDDEN = /%(?:2f|5c|2e)/iu;
/** With parameters or not: servlet containers drop them, and `/a/..;/b` is `/b`. */
const DOTS = /^\.{1,2}(?:;|%3b|$)/iu;

/** Whether a URL's path has escapes that some servers take for its structure. */
export function hidesStructure(path: string): boolean {
  return HIDDEN.test(path);
}

/** Whether a URL's path has a segment that some servers take for `.` or `..`. */
export function hasDotSegment(path: string): boolean {
  return path.split("/").some((segment) => DOTS.test(segment));
}
