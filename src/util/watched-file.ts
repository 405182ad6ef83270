/** What files say, and goes on to say when they change. */
export interface Followed<T> {
  /** The last that could be used. */
  current(): T;
  /** Reads again. Never rejects: what cannot be used is told and ignored. */
  reload(): Promise<void>;
  /** Stops watching. */
  close(): void;
}

/** What {@link follow} works with. */
export interface FollowOptions<T> {
  /** Throws what is wrong with the files. */
  readonly read: () => Promise<T>;
  /** Calls `listener` when a file may have changed; returns how to stop. */
  readonly watch: (listener: () => void) => () => void;
  readonly isSame: (next: T, last: T) => boolean;
  /** Is told before the next one counts; throws to refuse it. */
  readonly onNext: (next: T, last: T) => void;
  readonly onFailure: (thrown: unknown) => void;
  /** When a reload that failed is tried again, later and later up to 5 minutes; default 5 s. */
  readonly retryAfterMs?: number | undefined;
}

const MAX_RETRY_MS = 300_000;

/**
 * Reads files, then follows them.
 * @throws what `read` throws the first time
 */
export async function follow<T>(
  options: FollowOptions<T>,
): Promise<Followed<T>> {
  const { isSame, onFailure, onNext, read, retryAfterMs = 5_000 } = options;
  let last = await read();
  let failures = 0;
  let retry: NodeJS.Timeout | undefined;

  async function readAgain(): Promise<void> {
    clearTimeout(retry);
    try {
      const next = await read();
      if (isSame(next, last) && failures === 0) return;
      onNext(next, last);
      last = next;
      failures = 0;
    } catch (thrown) {
      onFailure(thrown);
      // It may have failed for a passing reason, and the file does not change again for that.
      const waitMs = Math.min(retryAfterMs * 2 ** failures, MAX_RETRY_MS);
      failures += 1;
      retry = setTimeout(() => void reload(), waitMs).unref();
    }
  }

  // One at a time, so that an older text never replaces a newer one.
  let reading = Promise.resolve();
  const reload = () => (reading = reading.then(readAgain));
  const stopWatching = options.watch(() => void reload());
  // What changed between the first look and the watch would be missed for ever.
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
