const waiting: (() => void)[] = [];

/**
 * Yields to the event loop, resuming one waiter per turn. Call it before each slice of a long
 * computation. Other work then waits for at most one slice, however many computations are running.
 */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(next);
  });
}

function next(): void {
  waiting.shift()?.();
  // An immediate scheduled from within an immediate runs in the next turn.
  if (waiting.length > 0) setImmediate(next);
}
