const waiting: (() => void)[] = [];

/**
 * Yields to the event loop, resuming one waiter per event-loop turn. Call it before each slice of a
 * long computation. Other work then waits for at most one slice, however many computations are
 * running.
 */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(next);
  });
}

function next(): void {
  waiting.shift()?.();
  // A `setImmediate` call from within a `setImmediate` callback runs in the next event-loop turn.
  if (waiting.length > 0) setImmediate(next);
}
