import { setTimeout as delay } from "node:timers/promises";

/** A periodic task. */
export interface Repeated {
  /** The number of completed runs. */
  count(): number;
  /**
   * Stops the task, and waits for the current run.
   * @throws the error that `act` threw
   */
  stop(): Promise<void>;
}

/** Calls `act(1)`, `act(2)`, … sequentially, and waits `everyMs` before each call. */
export function repeat(
  everyMs: number,
  act: (turn: number) => Promise<void>,
): Repeated {
  const stopping = new AbortController();
  let count = 0;
  async function run(): Promise<void> {
    const { signal } = stopping;
    for (;;) {
      await delay(everyMs, undefined, { signal }).catch(() => undefined);
      if (signal.aborted) return;
      await act(count + 1);
      count++;
    }
  }
  const running = run();
  // `stop` rethrows the error.
  running.catch(() => undefined);
  return {
    count: () => count,
    async stop() {
      stopping.abort();
      await running;
    },
  };
}
