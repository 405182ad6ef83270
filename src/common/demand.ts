import type { Demand, RequestScope, Tenant } from "./ports.js";

/** The demand of one request, which lasts until {@link end}. */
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

/** The demand for work that several requests share, such as one download or compile. */
export class SharedDemand implements Demand {
  readonly tenant: Tenant;
  readonly #members = new Set<Demand>();
  /** What is kept of the requests that have ended. */
  readonly #pastTenants = new Set<Tenant>();
  #pastUntilMs = -Infinity;

  constructor(first: Demand) {
    this.tenant = first.tenant;
    this.#members.add(first);
  }

  join(demand: Demand): void {
    for (const member of this.#members) {
      // Other shared work can be needed again.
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

/** The demand of a command or of the server's own work. */
export const PLATFORM_DEMAND: Demand = new RequestDemand(null);

export function demandOf(scope: Pick<RequestScope, "demand">): Demand {
  return scope.demand ?? PLATFORM_DEMAND;
}

/** For background work that no request waits for, and that must not be dropped for that. */
export function lastingDemand({ tenant }: Demand): Demand {
  return new RequestDemand(tenant);
}
