/**
 * `urgent`: the recording is incomplete without this request. `refresh`: it only updates an
 * existing file.
 */
export type Priority = "urgent" | "refresh";

export interface Pending<T> {
  readonly key: string;
  /** When the key was first queued. Replacing the value does not change it. */
  readonly queuedAtMs: number;
  value: T;
  bytes: number;
}

/**
 * The fraction of the memory limit that `refresh` requests may use. They arrive continuously, and
 * would otherwise use all of it.
 */
const refreshShare = 0.25;

/**
 * An `urgent` and a `refresh` queue that keep the newest value of each key, within a shared memory
 * limit.
 */
export class PendingRequests<T> {
  readonly #maxBytes: number;
  readonly #queues = {
    urgent: new Map<string, Pending<T>>(),
    refresh: new Map<string, Pending<T>>(),
  };
  readonly #bytes = { urgent: 0, refresh: 0 };

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /**
   * Queues a value, or replaces the queued value of its key. Discards refreshes to make room for an
   * urgent value.
   * @param onDiscarded called for each previously queued value that will no longer be written
   */
  put(
    priority: Priority,
    entry: Pending<T>,
    onDiscarded: () => void,
  ): "queued" | "replaced" | "full" {
    const { key, bytes } = entry;
    const other = priority === "urgent" ? "refresh" : "urgent";
    if (this.delete(other, key)) onDiscarded();
    const earlier = this.#queues[priority].get(key);
    const growth = bytes - (earlier?.bytes ?? 0);
    const limit = this.#maxBytes * (priority === "urgent" ? 1 : refreshShare);
    const needed = this.#bytes[priority] + growth;
    if (needed > limit) return "full";
    for (const refresh of priority === "urgent"
      ? this.#queues.refresh.keys()
      : []) {
      if (needed + this.#bytes.refresh <= this.#maxBytes) break;
      this.delete("refresh", refresh);
      onDiscarded();
    }
    if (needed + this.#bytes[other] > this.#maxBytes) return "full";
    this.#bytes[priority] = needed;
    if (earlier === undefined) {
      this.#queues[priority].set(key, entry);
      return "queued";
    }
    earlier.value = entry.value;
    earlier.bytes = bytes;
    onDiscarded();
    return "replaced";
  }

  /** The entry that has waited longest. */
  first(priority: Priority): Pending<T> | undefined {
    return this.#queues[priority].values().next().value;
  }

  delete(priority: Priority, key: string): boolean {
    this.#bytes[priority] -= this.#queues[priority].get(key)?.bytes ?? 0;
    return this.#queues[priority].delete(key);
  }
}
