/**
 * Storage and eviction for the response cache.
 *
 * Crossplane polls in a cycle, so LRU would evict each entry just before it is needed. This store
 * instead evicts only entries that are unlikely to be used again, and refuses new ones when there
 * are none. For fairness, a tenant may also evict entries of a tenant that uses more space.
 */
import type { Clock, RequestHashes, Tenant } from "../../common/ports.js";
import { largestUser } from "../../util/fair-share.js";

export interface CachedResponse {
  readonly bytes: Uint8Array;
  /** `meta.ttl`; null = the response has no `meta`. */
  readonly ttlMs: number | null;
}

interface Entry extends CachedResponse {
  readonly hashes: RequestHashes;
  readonly xr: string;
  readonly tenant: Tenant;
  readonly sizeBytes: number;
  readonly expiresAtMs: number;
  usedAtMs: number;
}

/** The entries for the latest observed state of one XR. */
interface Current {
  readonly observed: string;
  /** Least recently used first. */
  readonly entries: Set<Entry>;
}

/** The memory that an entry's objects, hashes and map slots use. */
const ENTRY_OVERHEAD_BYTES = 1024;
/** Crossplane calls a step up to six times in one reconcile, to resolve its requirements. */
const MAX_ENTRIES_PER_STEP = 8;
/**
 * Entries become evictable after this idle time, which exceeds usual poll intervals. A long TTL
 * extends it.
 */
const MIN_IDLE_MS = 15 * 60_000;
const SWEEP_INTERVAL_MS = 10_000;

export class ResponseStore {
  readonly #maxBytes: number;
  readonly #clock: Clock;
  readonly #onSize: (bytes: number) => void;
  readonly #entries = new Map<string, Entry>();
  /** Entries by XR. Every entry is either here or in {@link #evictable}. */
  readonly #current = new Map<string, Current>();
  /**
   * Superseded and idle entries, oldest first. They still serve cache hits until their space is
   * needed.
   */
  readonly #evictable = new Set<Entry>();
  /** The entries of {@link #current}, indexed by tenant. */
  readonly #shares = new Map<Tenant, Set<Entry>>();
  /** The size of each of {@link #shares}. */
  readonly #usage = new Map<Tenant, number>();
  #bytes = 0;
  #evictableBytes = 0;
  #sweeper: NodeJS.Timeout | undefined;

  constructor(maxBytes: number, clock: Clock, onSize: (bytes: number) => void) {
    this.#maxBytes = maxBytes;
    this.#clock = clock;
    this.#onSize = onSize;
  }

  get(xr: string, hashes: RequestHashes): CachedResponse | null {
    this.#observe(xr, hashes.observed);
    const entry = this.#entries.get(hashes.key);
    if (entry === undefined) return null;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= entry.expiresAtMs) {
      this.#delete(entry);
      return null;
    }
    entry.usedAtMs = nowMs;
    this.#unlink(entry);
    this.#makeCurrent(entry);
    return entry;
  }

  /** Returns false if there is no room. */
  set(
    xr: string,
    hashes: RequestHashes,
    { bytes, ttlMs }: CachedResponse,
    expiresAtMs: number,
    tenant: Tenant = null,
  ): boolean {
    // A concurrent miss for the same request already stored the entry.
    if (this.#entries.has(hashes.key)) return true;
    const sizeBytes = bytes.length + 2 * xr.length + ENTRY_OVERHEAD_BYTES;
    while (this.#bytes - this.#evictableBytes + sizeBytes > this.#maxBytes) {
      const surplus = this.#entryOfLargerUser(tenant, sizeBytes);
      if (surplus === undefined) return false;
      this.#makeEvictable(surplus);
    }
    for (const entry of this.#evictable) {
      if (this.#bytes + sizeBytes <= this.#maxBytes) break;
      this.#delete(entry);
    }
    const entry: Entry = {
      // Copy the bytes, so that the entry retains no spare capacity that `sizeBytes` omits.
      bytes: new Uint8Array(bytes),
      ttlMs,
      hashes,
      xr,
      tenant,
      sizeBytes,
      expiresAtMs,
      usedAtMs: this.#clock.monotonicMs(),
    };
    this.#entries.set(hashes.key, entry);
    this.#makeCurrent(entry);
    this.#resize(sizeBytes);
    return true;
  }

  /**
   * Returns the least recently used entry of the tenant that uses the most space. Undefined if
   * `tenant` itself would use the most after adding `sizeBytes`.
   */
  #entryOfLargerUser(tenant: Tenant, sizeBytes: number): Entry | undefined {
    const ownBytes = this.#charge(tenant, sizeBytes);
    const largest = largestUser(this.#usage);
    this.#charge(tenant, -sizeBytes);
    if (largest === undefined || largest === tenant) return undefined;
    // Tenants of equal size would evict each other in rotation, and none would get a hit.
    if (tenant !== null && this.#usage.get(largest) === ownBytes)
      return undefined;
    const [oldest] = this.#shares.get(largest) ?? [];
    return oldest;
  }

  /**
   * Makes an XR's entries evictable when its observed state changes. That state includes resource
   * versions, so it never recurs.
   */
  #observe(xr: string, observed: string): void {
    const current = this.#current.get(xr);
    if (current === undefined || current.observed === observed) return;
    for (const entry of current.entries) this.#makeEvictable(entry);
  }

  #makeCurrent(entry: Entry): void {
    const { observed, input } = entry.hashes;
    this.#observe(entry.xr, observed);
    const current = this.#current.get(entry.xr) ?? {
      observed,
      entries: new Set(),
    };
    this.#current.set(entry.xr, current);
    current.entries.add(entry);
    const share = this.#shares.get(entry.tenant) ?? new Set();
    this.#shares.set(entry.tenant, share.add(entry));
    this.#charge(entry.tenant, entry.sizeBytes);
    if (current.entries.size <= MAX_ENTRIES_PER_STEP) return;
    // Context and required resources can change while the observed state does not.
    const ofStep = [...current.entries].filter(
      ({ hashes }) => hashes.input === input,
    );
    for (const old of ofStep.slice(0, -MAX_ENTRIES_PER_STEP))
      this.#makeEvictable(old);
  }

  #makeEvictable(entry: Entry): void {
    this.#unlink(entry);
    this.#evictable.add(entry);
    this.#evictableBytes += entry.sizeBytes;
  }

  #unlink(entry: Entry): void {
    if (this.#evictable.delete(entry)) {
      this.#evictableBytes -= entry.sizeBytes;
      return;
    }
    const entries = this.#current.get(entry.xr)?.entries;
    entries?.delete(entry);
    if (entries?.size === 0) this.#current.delete(entry.xr);
    const share = this.#shares.get(entry.tenant);
    if (share?.delete(entry)) this.#charge(entry.tenant, -entry.sizeBytes);
    if (share?.size === 0) this.#shares.delete(entry.tenant);
  }

  /** Returns the tenant's new usage. */
  #charge(tenant: Tenant, deltaBytes: number): number {
    const bytes = (this.#usage.get(tenant) ?? 0) + deltaBytes;
    if (bytes === 0) this.#usage.delete(tenant);
    else this.#usage.set(tenant, bytes);
    return bytes;
  }

  #delete(entry: Entry): void {
    this.#unlink(entry);
    this.#entries.delete(entry.hashes.key);
    this.#resize(-entry.sizeBytes);
  }

  #resize(deltaBytes: number): void {
    this.#bytes += deltaBytes;
    this.#onSize(this.#bytes);
    if (this.#bytes > 0) {
      this.#sweeper ??= setInterval(
        () => this.#sweep(),
        SWEEP_INTERVAL_MS,
      ).unref();
    } else {
      clearInterval(this.#sweeper);
      this.#sweeper = undefined;
    }
  }

  #sweep(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const entry of this.#entries.values()) {
      const maxIdleMs = Math.max(MIN_IDLE_MS, 2 * (entry.ttlMs ?? 0));
      if (nowMs >= entry.expiresAtMs) this.#delete(entry);
      else if (
        nowMs - entry.usedAtMs > maxIdleMs &&
        !this.#evictable.has(entry)
      )
        this.#makeEvictable(entry);
    }
  }
}
