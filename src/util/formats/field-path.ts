const IDENTIFIER = /^[A-Za-z_][\w-]*$/u;

/** Whether a field name can follow a dot in a path. Other names need brackets. */
export function isIdentifier(segment: string | number): boolean {
  return typeof segment === "string" && IDENTIFIER.test(segment);
}

/**
 * Appends a field name or list index to a path, as in `observed.resources.db` or `context["a.b"][0]`.
 * Recordings store these paths in `leftOut`, so the default format must not change.
 * @param quote formats a name that needs brackets
 */
export function appendFieldPath(
  path: string,
  segment: string | number,
  quote: (name: string) => string = JSON.stringify,
): string {
  if (typeof segment === "number") return `${path}[${segment}]`;
  if (!isIdentifier(segment)) return `${path}[${quote(segment)}]`;
  return joinFieldPath(path, segment);
}

/** Joins a path and a relative path that is already formatted. `parent` is empty at the root. */
export function joinFieldPath(parent: string, child: string): string {
  return parent === "" ? child : `${parent}.${child}`;
}
