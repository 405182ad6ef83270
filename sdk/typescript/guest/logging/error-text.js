/** Formats errors and other values for a log. Unlike in Node.js, the engine's `stack` has only the frames. */

/**
 * @param {unknown} value
 * @param {string} [field] as in pino, only `err` has a serializer
 * @returns {string}
 */
export function toText(value, field) {
  if (typeof value !== "object") return String(value);
  try {
    if (value instanceof Error) {
      if (field === "err") return JSON.stringify(errorFields(value));
      if (!("toJSON" in value)) return errorText(value);
    }
    // `toJSON` may return undefined, to keep the value out of a log.
    return JSON.stringify(value) ?? "";
  } catch (error) {
    return `[not serializable: ${String(error)}]`;
  }
}

/**
 * @param {Error} error
 * @param {Set<Error>} seen
 * @returns {string} its name and message, and then its trace
 */
export function errorText(error, seen = new Set()) {
  const title = Error.prototype.toString.call(error);
  if (seen.has(error)) return `${title} (see above)`;
  return `${title}\n${traceOf(error, seen)}`.trimEnd();
}

/**
 * @param {Error} error
 * @param {Set<Error>} seen
 * @returns {string} its frames, its cause, and the members of an AggregateError
 */
export function traceOf(error, seen = new Set()) {
  seen.add(error);
  const [stack, cause, errors] = ["stack", "cause", "errors"].map((name) =>
    readProperty(error, name),
  );
  const parts = [String(stack ?? "").trimEnd()];
  for (const [index, member] of Array.isArray(errors) ? errors.entries() : [])
    if (member instanceof Error)
      parts.push(`errors[${index}]: ${errorText(member, seen)}`);
  // Any other object may be large or secret, such as a response.
  if (cause instanceof Error)
    parts.push(`caused by: ${errorText(cause, seen)}`);
  else if (typeof cause === "string") parts.push(`caused by: ${cause}`);
  return parts.filter(Boolean).join("\n");
}

/**
 * Omits all other properties, which may be secret, such as the headers of a failed request.
 *
 * @param {Error} error
 * @returns {object} as in pino, `stack` includes the causes
 */
function errorFields(error) {
  return {
    type: error.constructor.name,
    message: String(error.message),
    code: codeOf(error),
    stack: errorText(error),
  };
}

/**
 * @param {Error} error
 * @returns {string | number | undefined}
 */
export function codeOf(error) {
  const code = readProperty(error, "code");
  return typeof code === "string" || typeof code === "number"
    ? code
    : undefined;
}

/**
 * @param {Error} error
 * @param {string} name
 * @returns {unknown} undefined if its getter throws
 */
function readProperty(error, name) {
  try {
    return Reflect.get(error, name);
  } catch {
    return undefined;
  }
}
