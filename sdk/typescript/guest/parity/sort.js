/**
 * Makes `sort` and `toSorted` use the algorithm of Node.js. With an inconsistent comparator, such as
 * `(a, b) => a.key > b.key ? 1 : -1`, the order depends on the algorithm.
 */
import { timsort } from "./timsort.js";
import { wrap } from "./wrap.js";

/** @import { Compare } from "./timsort.js" */

wrap(Array.prototype, "sort", (call, args, receiver) =>
  typeof args[0] === "function" && (receiver ?? undefined) !== undefined
    ? sort(Object(receiver), /** @type {Compare} */ (args[0]))
    : call(args),
);
wrap(Array.prototype, "toSorted", (call, args, receiver) =>
  typeof args[0] === "function"
    ? sort(
        Array.prototype.toSpliced.call(receiver, 0, 0),
        /** @type {Compare} */ (args[0]),
      )
    : call(args),
);

/**
 * Puts `undefined` after the other elements, and holes last. A comparator that throws leaves the array unchanged.
 *
 * @param {unknown[]} array or an array-like object
 * @param {Compare} compare
 * @returns {unknown[]}
 */
function sort(array, compare) {
  const { length } = array;
  const items = [];
  let present = 0;
  for (let index = 0; index < length; index++) {
    const item = array[index];
    if (item !== undefined) items[items.length] = item;
    if (item !== undefined || index in array) present++;
  }
  timsort(items, compare);
  for (let index = 0; index < present; index++) array[index] = items[index];
  for (let index = present; index < length; index++)
    Reflect.deleteProperty(array, index);
  return array;
}
