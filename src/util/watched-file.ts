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

/** How files are watched, and where the result of each reload is reported. */
export interface Reloading {
  /** Calls `listener` when the file may have changed. Returns a function that stops watching. */
  readonly watch: (file: string, listener: () => void) => () => void;
  /** Feeds the alert for a server that no longer matches its files. */
  readonly onReload: (result: "ok" | "error") => void;
}

export interface WatchOptions<T> extends Reloading {
  readonly files: readonly string[];
  /**
   * Loads the value. Throws if the files are unreadable or invalid.
   * @param last the value in effect; null on the first call
   */
  readonly read: (last: T | null) => Promise<T>;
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
  let last = await read(null);
  let failures = 0;
  let retry: NodeJS.Timeout | undefined;

  async function reloadNow(): Promise<void> {
    clearTimeout(retry);
    try {
      const next = await read(last);
      if (isSame(next, last) && failures === 0) return;
      onNext(next, last);
      last = next;
      failures = 0;
      options.onReload("ok");
    } catch (thrown) {
      options.onReload("error");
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
  const stops = options.files.map((file) =>
    options.watch(file, () => void reload()),
  );
  // Catch changes made between the first read and the start of the watch.
  await reload();
  return {
    current: () => last,
    reload,
    close() {
      for (const stop of stops) stop();
      clearTimeout(retry);
    },
  };
}
