/** A value loaded from files and reloaded when they change. */
export interface WatchedValue<T> {
  /** The last valid value. */
  current(): T;
  /**
   * Reloads the files. Never rejects: a failure goes to `onFailure`, and the last valid value is
   * kept.
   */
  reload(): Promise<void>;
  /** Stops watching. */
  close(): void;
}

export interface WatchOptions<T> {
  /** Loads the value. Throws if the files are unreadable or invalid. */
  readonly read: () => Promise<T>;
  /** Calls `listener` when a file may have changed. Returns a function that stops watching. */
  readonly watch: (listener: () => void) => () => void;
  readonly isSame: (next: T, last: T) => boolean;
  /** Called before a new value takes effect. Throw to reject the value. */
  readonly onNext: (next: T, last: T) => void;
  readonly onFailure: (thrown: unknown) => void;
  /** Delay before a failed reload is retried; doubles each time, up to 5 minutes. Default: 5 s. */
  readonly retryAfterMs?: number | undefined;
}

const MAX_RETRY_MS = 300_000;

/**
 * Loads a value from files, then reloads it whenever they change.
 * @throws any error from the first `read`
 */
export async function loadAndWatch<T>(
  options: WatchOptions<T>,
): Promise<WatchedValue<T>> {
  const { isSame, onFailure, onNext, read, retryAfterMs = 5_000 } = options;
  let last = await read();
  let failures = 0;
  let retry: NodeJS.Timeout | undefined;

  async function reloadNow(): Promise<void> {
    clearTimeout(retry);
    try {
      const next = await read();
      if (isSame(next, last) && failures === 0) return;
      onNext(next, last);
      last = next;
      failures = 0;
    } catch (thrown) {
      onFailure(thrown);
      // Retry, because a transient failure is not followed by another change event.
      const waitMs = Math.min(retryAfterMs * 2 ** failures, MAX_RETRY_MS);
      failures += 1;
      retry = setTimeout(() => void reload(), waitMs).unref();
    }
  }

  // Reloads are serialized, so that an older value never replaces a newer one.
  let reading = Promise.resolve();
  const reload = () => (reading = reading.then(reloadNow));
  const stopWatching = options.watch(() => void reload());
  // Catch changes made between the first read and the start of the watch.
  await reload();
  return {
    current: () => last,
    reload,
    close() {
      stopWatching();
      clearTimeout(retry);
    },
  };
}
