/** Bounds the cardinality of a label whose values are not known up front, such as modules or tenants. */
import type { Clock } from "../../common/ports.js";
import type { Removals } from "./metric-factories.js";

export const OWNERS = ["platform", "tenant"] as const;
export type Owner = (typeof OWNERS)[number];

/** The limit for each owner. */
const MAX_NAMES = 100;
/**
 * A name is not evicted within this time of its last use, which also bounds series churn. It exceeds
 * the 140 minutes over which FunctionWasmModuleFails evaluates a scheduled module.
 */
const MIN_IDLE_MS = 3 * 3_600_000;
const OTHER = "other";

interface NamedSeries<T> {
  readonly series: T;
  readonly removals: Removals;
}

interface OwnerNames<T> {
  readonly entries: Map<string, NamedSeries<T> & { usedAtMs: number }>;
  /** No entry can be evicted earlier, so calls beyond the limit need not search for one. */
  fullUntilMs: number;
}

/**
 * Returns a function that finds or creates the series of a name. At an owner's limit, a new name evicts
 * that owner's least recently used one if it is idle, and otherwise gets the series of `other`.
 *
 * Use is tracked per owner, so tenants can neither evict the platform's names nor keep them in use.
 * Idle names stay while there is room, because `increase()` misses the first calls of a new series.
 * @param create exposes a name's series
 */
export function seriesByName<T>(
  create: (name: string, removals?: Removals) => T,
  clock: Pick<Clock, "monotonicMs">,
): (name: string, owner: Owner) => T {
  const other = create(OTHER);
  const platform: OwnerNames<T> = { entries: new Map(), fullUntilMs: 0 };
  const tenants: OwnerNames<T> = { entries: new Map(), fullUntilMs: 0 };

  /** Owners that use the same name share its series. */
  function find(name: string): NamedSeries<T> | undefined {
    return platform.entries.get(name) ?? tenants.entries.get(name);
  }

  function expose(name: string): NamedSeries<T> {
    const removals: Removals = [];
    return { series: create(name, removals), removals };
  }

  function makeRoom(names: OwnerNames<T>, nowMs: number): boolean {
    if (names.entries.size < MAX_NAMES) return true;
    if (nowMs < names.fullUntilMs) return false;
    const [name, oldest] = [...names.entries].reduce((a, b) =>
      b[1].usedAtMs < a[1].usedAtMs ? b : a,
    );
    names.fullUntilMs = oldest.usedAtMs + MIN_IDLE_MS;
    if (nowMs < names.fullUntilMs) return false;
    names.entries.delete(name);
    if (find(name) === undefined)
      for (const remove of oldest.removals) remove();
    return true;
  }

  return (name, owner) => {
    const names = owner === "tenant" ? tenants : platform;
    const nowMs = clock.monotonicMs();
    const known = names.entries.get(name);
    if (known !== undefined) {
      known.usedAtMs = nowMs;
      return known.series;
    }
    if (name === OTHER || !makeRoom(names, nowMs)) return other;
    const { removals, series } = find(name) ?? expose(name);
    names.entries.set(name, { series, removals, usedAtMs: nowMs });
    return series;
  };
}
