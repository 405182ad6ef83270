const MAX_CHARACTERS = 100;

/**
 * Formats an untrusted value for an error message, as one truncated line of ASCII JSON.
 *
 * @param {unknown} value
 * @returns {string}
 */
export function shown(value) {
  const text = value === undefined ? "nothing" : JSON.stringify(value);
  return text.length > MAX_CHARACTERS
    ? `${ascii(text.slice(0, MAX_CHARACTERS))}…`
    : ascii(text);
}

/**
 * @param {string} text
 * @returns {string} the text, with a `\uXXXX` escape for each character that is not printable ASCII
 */
export function ascii(text) {
  return text.replaceAll(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
