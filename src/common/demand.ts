import type { Demand, RequestScope, Tenant } from "./ports.js";

/** Tracks a single request's need for a job. The job is needed until {@link end} is called. */
export class RequestDemand implements Demand {
  readonly tenant: Tenant;
  #endedAtMs = Infinity;

  constructor(tenant: Tenant) {
    this.tenant = tenant;
  }

  end(nowMs: number): void {
    this.#endedAtMs = nowMs;
  }

  tenants(): Iterable<Tenant> {
    return [this.tenant];
  }

  neededUntilMs(): number {
    return this.#endedAtMs;
  }
}

/** Tracks the need of all requests that share one job, such as a download or compile. */
export class SharedDemand implements Demand {
  readonly tenant: Tenant;
  readonly #members = new Set<Demand>();
  /** For requests that have ended, only their tenants and the latest end time are kept. */
  readonly #pastTenants = new Set<Tenant>();
  #pastUntilMs = -Infinity;

  constructor(first: Demand) {
    this.tenant = first.tenant;
    this.#members.add(first);
  }

  join(demand: Demand): void {
    for (const member of this.#members) {
      // Keep a nested SharedDemand, because a new request can join it later.
      if (member instanceof SharedDemand) continue;
      const untilMs = member.neededUntilMs();
      if (untilMs === Infinity) continue;
      this.#members.delete(member);
      this.#pastTenants.add(member.tenant);
      this.#pastUntilMs = Math.max(this.#pastUntilMs, untilMs);
    }
    this.#members.add(demand);
  }

  *tenants(): Iterable<Tenant> {
    yield* this.#pastTenants;
    for (const member of this.#members) yield* member.tenants();
  }

  neededUntilMs(): number {
    let untilMs = this.#pastUntilMs;
    for (const member of this.#members)
      untilMs = Math.max(untilMs, member.neededUntilMs());
    return untilMs;
  }
}

/**
 * The {@link Demand} for work that belongs to no tenant: CLI commands and the server's own tasks.
 */
export const PLATFORM_DEMAND: Demand = new RequestDemand(null);

export function demandOf(scope: Pick<RequestScope, "demand">): Demand {
  return scope.demand ?? PLATFORM_DEMAND;
}

/** Whether the platform needs the job, in which case the stricter limits for tenants do not apply. */
export function includesPlatform(demand: Demand): boolean {
  return [...demand.tenants()].includes(null);
}

/**
 * Returns a {@link Demand} that never expires, so that queues do not drop background work that no
 * request waits for.
 */
export function lastingDemand({ tenant }: Demand): Demand {
  return new RequestDemand(tenant);
}
