/**
 * TimSort, as Tim Peters describes it in CPython's listsort.txt. It calls the comparator with the same arguments in
 * the same order as Node.js does, so keep every comparison as it is.
 */

/** @typedef {(left: unknown, right: unknown) => number} Compare */
/** @typedef {{ start: number, length: number }} Run a sorted part of the array */

/** A merge starts to gallop after this many consecutive elements from one run. */
const MIN_GALLOP = 7;
/** Node.js does not look for runs in a shorter array. */
const MIN_LENGTH_FOR_RUNS = 8;

/**
 * @param {unknown[]} items sorted in place
 * @param {Compare} compare
 * @returns {void}
 */
export function timsort(items, compare) {
  if (items.length < MIN_LENGTH_FOR_RUNS)
    return insertionSort(items, 0, 1, items.length, compare);
  const minLength = minRunLength(items.length);
  const stack = new RunStack(items, compare);
  for (let start = 0; start < items.length;) {
    const sortedEnd = findRun(items, start, compare);
    const end = Math.max(sortedEnd, Math.min(start + minLength, items.length));
    insertionSort(items, start, sortedEnd, end, compare);
    stack.push({ start, length: end - start });
    start = end;
  }
  stack.mergeAll();
}

/**
 * @param {number} length of the array
 * @returns {number} the length to which short runs are extended
 */
function minRunLength(length) {
  while (length >= 64) length /= 2;
  return Math.ceil(length);
}

/**
 * Finds the ascending or strictly descending elements at `start`, and reverses the latter.
 *
 * @param {unknown[]} items
 * @param {number} start
 * @param {Compare} compare
 * @returns {number} their end
 */
function findRun(items, start, compare) {
  let end = start + 1;
  if (end === items.length) return end;
  const isDescending = compare(items[end], items[start]) < 0;
  for (end++; end < items.length; end++) {
    const isLess = compare(items[end], items[end - 1]) < 0;
    if (isLess !== isDescending) break;
  }
  if (!isDescending) return end;
  for (let low = start, high = end - 1; low < high; low++, high--) {
    const item = items[low];
    items[low] = items[high];
    items[high] = item;
  }
  return end;
}

/**
 * @param {unknown[]} items
 * @param {number} start
 * @param {number} sortedEnd the elements before it are already sorted
 * @param {number} end
 * @param {Compare} compare
 * @returns {void}
 */
function insertionSort(items, start, sortedEnd, end, compare) {
  for (let next = sortedEnd; next < end; next++) {
    const item = items[next];
    let low = start;
    let high = next;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compare(item, items[middle]) < 0) high = middle;
      else low = middle + 1;
    }
    for (let index = next; index > low; index--)
      items[index] = items[index - 1];
    items[low] = item;
  }
}

/** The runs that are not merged yet. */
class RunStack {
  /** @type {Run[]} */
  runs = [];
  minGallop = MIN_GALLOP;

  /**
   * @param {unknown[]} items
   * @param {Compare} compare
   */
  constructor(items, compare) {
    this.items = items;
    this.compare = compare;
  }

  /**
   * Adds a run, and merges until each run is longer than the next two together.
   *
   * @param {Run} run
   * @returns {void}
   */
  push(run) {
    this.runs.push(run);
    while (this.runs.length > 1) {
      const last = this.#length(-1);
      const second = this.#length(-2);
      const third = this.#length(-3);
      if (third <= second + last || this.#length(-4) <= third + second)
        this.#mergeShorterPair();
      else if (second <= last) this.#mergeAt(this.runs.length - 2);
      else break;
    }
  }

  /** @returns {void} */
  mergeAll() {
    while (this.runs.length > 1) this.#mergeShorterPair();
  }

  /**
   * @param {number} index negative, from the top of the stack
   * @returns {number} NaN if there is no such run, which makes every comparison false
   */
  #length(index) {
    return this.runs.at(index)?.length ?? NaN;
  }

  /** @returns {void} */
  #mergeShorterPair() {
    const offset = this.#length(-3) < this.#length(-1) ? 3 : 2;
    this.#mergeAt(this.runs.length - offset);
  }

  /**
   * Merges a run with the next one.
   *
   * @param {number} index
   * @returns {void}
   */
  #mergeAt(index) {
    const { items, compare, runs } = this;
    const left = /** @type {Run} */ (runs[index]);
    const right = /** @type {Run} */ (runs[index + 1]);
    const middle = right.start;
    runs.splice(index, 2, { ...left, length: left.length + right.length });

    // The start of the left run and the end of the right one may already be in place.
    const start = gallop(left.start, middle, left.start, (at) =>
      goesFirst(compare, items[at], items[middle]),
    );
    if (start === middle) return;
    const rightEnd = middle + right.length;
    const end = gallop(
      middle,
      rightEnd,
      rightEnd - 1,
      (at) => !goesFirst(compare, items[middle - 1], items[at]),
    );
    if (end > middle) this.#merge(new Merge(items, start, middle, end));
  }

  /**
   * Moves one element at a time, and gallops while one run keeps winning.
   *
   * @param {Merge} merge
   * @returns {void}
   */
  #merge(merge) {
    merge.move(merge.inPlace, 1);
    while (merge.moveSingly(this.compare, this.minGallop)) {
      this.minGallop++;
      do this.minGallop = Math.max(1, this.minGallop - 1);
      while (merge.gallop(this.compare));
      if (!merge.isDecided()) this.minGallop++;
    }
    merge.move(merge.inPlace, merge.inPlace.remaining);
    merge.move(merge.copy, merge.copy.remaining);
  }
}

/** @typedef {{ items: unknown[], next: number, remaining: number }} Cursor the rest of a run in a merge */

/**
 * One merge of two adjacent runs. It copies the shorter run, and fills the array from that run's side: forwards if
 * that is the left one, and otherwise backwards.
 */
class Merge {
  /**
   * @param {unknown[]} items
   * @param {number} start
   * @param {number} middle where the right run starts
   * @param {number} end
   */
  constructor(items, start, middle, end) {
    const isForwards = middle - start <= end - middle;
    const copied = isForwards
      ? items.slice(start, middle)
      : items.slice(middle, end);
    this.items = items;
    this.step = isForwards ? 1 : -1;
    this.target = isForwards ? start : end - 1;
    /** @type {Cursor} */
    this.copy = {
      items: copied,
      next: isForwards ? 0 : copied.length - 1,
      remaining: copied.length,
    };
    /** @type {Cursor} */
    this.inPlace = {
      items,
      next: isForwards ? middle : middle - 1,
      remaining: end - start - copied.length,
    };
    this.left = isForwards ? this.copy : this.inPlace;
    this.right = isForwards ? this.inPlace : this.copy;
  }

  /** @returns {boolean} whether the rest needs no comparisons: the copy's last element is known to be moved last */
  isDecided() {
    return this.inPlace.remaining === 0 || this.copy.remaining <= 1;
  }

  /**
   * @param {Cursor} cursor
   * @param {number} count
   * @returns {void}
   */
  move(cursor, count) {
    const { items, step } = this;
    const source = cursor.items;
    let { next } = cursor;
    let { target } = this;
    for (let moved = 0; moved < count; moved++, next += step, target += step)
      items[target] = source[next];
    this.target = target;
    cursor.next = next;
    cursor.remaining -= count;
  }

  /**
   * This is the hot loop, so it calls nothing but the comparator.
   *
   * @param {Compare} compare
   * @param {number} limit
   * @returns {boolean} true after `limit` consecutive elements from one run, and false once the merge is decided
   */
  moveSingly(compare, limit) {
    const { items, step, left, right, copy, inPlace } = this;
    let previous;
    let streak = 0;
    while (inPlace.remaining > 0 && copy.remaining > 1) {
      if (streak >= limit) return true;
      const order = compare(right.items[right.next], left.items[left.next]);
      const cursor = order < 0 ? inPlace : copy;
      items[this.target] = cursor.items[cursor.next];
      this.target += step;
      cursor.next += step;
      cursor.remaining--;
      streak = cursor === previous ? streak + 1 : 1;
      previous = cursor;
    }
    return false;
  }

  /**
   * Moves a block from each run.
   *
   * @param {Compare} compare
   * @returns {boolean} whether to continue galloping
   */
  gallop(compare) {
    const { left, right } = this;
    const fromLeft = this.#moveBlock(left, right, (item, key) =>
      goesFirst(compare, item, key),
    );
    if (this.isDecided()) return false;
    const fromRight = this.#moveBlock(
      right,
      left,
      (item, key) => !goesFirst(compare, key, item),
    );
    return !this.isDecided() && Math.max(fromLeft, fromRight) >= MIN_GALLOP;
  }

  /**
   * Moves the elements of `cursor` that are due before the next one of `other`, and then that one.
   *
   * @param {Cursor} cursor
   * @param {Cursor} other
   * @param {(item: unknown, key: unknown) => boolean} isBefore
   * @returns {number} how many came from `cursor`
   */
  #moveBlock(cursor, other, isBefore) {
    const { items, next, remaining } = cursor;
    const key = other.items[other.next];
    const start = this.step > 0 ? next : next + 1 - remaining;
    const end = start + remaining;
    const position = gallop(start, end, next, (at) => isBefore(items[at], key));
    const count = this.step > 0 ? position - start : end - position;
    this.move(cursor, count);
    if (!this.isDecided()) this.move(other, 1);
    return count;
  }
}

/**
 * @param {Compare} compare
 * @param {unknown} left an element of the left run
 * @param {unknown} right an element of the right run
 * @returns {boolean} whether `left` goes before `right`, as it does in a tie
 */
function goesFirst(compare, left, right) {
  return !(compare(right, left) < 0);
}

/**
 * An exponential search from `hint`, followed by a binary search.
 *
 * @param {number} start
 * @param {number} end
 * @param {number} hint
 * @param {(index: number) => boolean} isBefore
 * @returns {number} the first index that is not before the key, or `end`
 */
function gallop(start, end, hint, isBefore) {
  const isAfterHint = isBefore(hint);
  const step = isAfterHint ? 1 : -1;
  const limit = isAfterHint ? end - hint : hint - start + 1;
  let near = 0;
  let far = 1;
  while (far < limit && isBefore(hint + step * far) === isAfterHint) {
    near = far;
    far = far * 2 + 1;
  }
  far = Math.min(far, limit);
  let low = isAfterHint ? hint + near + 1 : hint - far + 1;
  let high = isAfterHint ? hint + far : hint - near;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return high;
}
