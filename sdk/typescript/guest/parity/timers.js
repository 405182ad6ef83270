/**
 * Runs timers in the order of their deadlines. If several are due, the engine picks any of them, so their order
 * would depend on the machine's load.
 */
import { wrap } from "./wrap.js";

/**
 * @typedef {object} Timer
 * @property {number} id
 * @property {() => void} run
 * @property {number} delayMs
 * @property {boolean} repeats
 *
 * @typedef {Timer & { handle: ReturnType<typeof setTimeout>, dueAtMs: number }} PendingTimer
 */

const engineSetTimeout = setTimeout;
const engineClearTimeout = clearTimeout;

/** @type {Map<number, PendingTimer>} */
const pending = new Map();
let lastId = 0;

for (const method of ["setTimeout", "setInterval"])
  wrap(globalThis, method, (call, [callback, delay, ...args]) => {
    // The engine throws in top-level code, and if the callback is not a function.
    engineClearTimeout(Number(call([callback])));
    lastId += 1;
    start({
      id: lastId,
      run: () => /** @type {Function} */ (callback)(...args),
      delayMs: Math.max(0, Number(delay) | 0),
      repeats: method === "setInterval",
    });
    return lastId;
  });
for (const method of ["clearTimeout", "clearInterval"])
  wrap(globalThis, method, (_, [id]) => {
    const timer = pending.get(Number(id));
    if (timer === undefined) return;
    engineClearTimeout(timer.handle);
    pending.delete(timer.id);
  });

/**
 * @param {Timer} timer
 * @returns {void}
 */
function start(timer) {
  /** @type {PendingTimer} */
  const started = {
    ...timer,
    handle: engineSetTimeout(() => runEarliest(started), timer.delayMs),
    dueAtMs: performance.now() + timer.delayMs,
  };
  pending.set(timer.id, started);
}

/**
 * Runs only one timer, so that its microtasks run before the next.
 *
 * @param {PendingTimer} fired the timer that the engine picked
 * @returns {void}
 */
function runEarliest(fired) {
  const earliest = [...pending.values()].reduce((a, b) =>
    b.dueAtMs < a.dueAtMs ? b : a,
  );
  if (earliest !== fired) {
    engineClearTimeout(earliest.handle);
    fired.handle = engineSetTimeout(() => runEarliest(fired), 0);
  }
  pending.delete(earliest.id);
  if (earliest.repeats) start(earliest);
  earliest.run();
}
