/** The order of `localeCompare` in Node.js with an English locale. It is exact for ASCII. */

/** The characters from first to last. An uppercase letter has the position of its lowercase one. */
const ORDER =
  "\t\n\v\f\r _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz";
/** Strings of these characters, such as most Kubernetes names, sort by code unit. */
const PLAIN = /^[-./0-9a-z]*$/;
/** ASCII control characters other than white space do not affect the order. */
const IGNORED = /[^\t-\r -~\x80-\uffff]/g;

const WEIGHTS = Array.from({ length: 0x80 }, (_, code) =>
  ORDER.indexOf(String.fromCharCode(code).toLowerCase()),
);

/**
 * Other characters sort after ASCII, by code unit.
 *
 * @param {string} left
 * @param {string} right
 * @returns {number} -1, 0 or 1
 */
export function collate(left, right) {
  if (left === right) return 0;
  if (PLAIN.test(left) && PLAIN.test(right)) return left < right ? -1 : 1;
  const first = left.replace(IGNORED, "");
  const second = right.replace(IGNORED, "");
  const length = Math.min(first.length, second.length);
  // Case only breaks ties, and lowercase comes first.
  let caseOrder = 0;
  for (let index = 0; index < length; index++) {
    const a = first.charCodeAt(index);
    const b = second.charCodeAt(index);
    if (a === b) continue;
    const order = (WEIGHTS[a] ?? a) - (WEIGHTS[b] ?? b);
    if (order !== 0) return Math.sign(order);
    caseOrder ||= b - a;
  }
  return Math.sign(first.length - second.length || caseOrder);
}
