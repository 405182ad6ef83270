/** Limits the run slots and run memory that tenants may hold. See docs/tenants.md. */

/** The resources of one run, or the sum for several. */
export interface RunResources {
  runs: number;
  memoryBytes: number;
}

const RESOURCES = ["runs", "memoryBytes"] as const;

/**
 * Tracks the tenants' share of the run slots and run memory. The rest is kept free for the
 * platform.
 */
export class TenantShare {
  readonly #max: Readonly<RunResources>;
  readonly #total: RunResources = { runs: 0, memoryBytes: 0 };
  readonly #byTenant = new Map<string, RunResources>();

  /**
   * @param max the limits for all runs together; Infinity = unbounded
   * @param maxRunBytes the largest memory limit of a run
   */
  constructor(max: RunResources, maxRunBytes: number) {
    this.#max = {
      runs: Math.floor(max.runs * 0.75),
      memoryBytes: Math.max(max.memoryBytes / 2, max.memoryBytes - maxRunBytes),
    };
  }

  runsOf(tenant: string): number {
    return this.#byTenant.get(tenant)?.runs ?? 0;
  }

  /** Whether the run could take the memory that several other tenants need for their first run. */
  isLarge({ memoryBytes }: RunResources): boolean {
    return memoryBytes > this.#max.memoryBytes / 4;
  }

  /**
   * Whether a tenant may start a run. A tenant that already has a run must leave at least as much
   * capacity free as it would then hold, so there is room for another tenant. A run larger than the
   * tenants' share starts only when no other tenant run is active.
   */
  admits(tenant: string, need: RunResources): boolean {
    if (this.#total.runs === 0) return true;
    const own = this.#byTenant.get(tenant);
    return RESOURCES.every((resource) => {
      const max = this.#max[resource];
      const free = max - this.#total[resource] - need[resource];
      if (own !== undefined) return free >= own[resource] + need[resource];
      return (
        free >= (resource === "memoryBytes" && this.isLarge(need) ? max / 8 : 0)
      );
    });
  }

  /** @param sign 1 when a run starts, -1 when it ends */
  count(tenant: string, need: RunResources, sign: 1 | -1): void {
    const own = this.#byTenant.get(tenant) ?? { runs: 0, memoryBytes: 0 };
    for (const resource of RESOURCES) {
      own[resource] += sign * need[resource];
      this.#total[resource] += sign * need[resource];
    }
    if (own.runs === 0) this.#byTenant.delete(tenant);
    else this.#byTenant.set(tenant, own);
  }
}
