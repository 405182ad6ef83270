import { locationOf } from "./describe-source.js";
import { escaped } from "./errors.js";
import type { ModuleSource } from "./ports.js";

/** The calls that have one share of the pod: those of a platform step, or of a tenant. */
export interface Group {
  readonly key: string;
  /** The groups of a family also have a share together: all steps of one release of a module, or all tenants. */
  readonly family: string;
  /** Groups with equal keys have one CPU share: the steps of one release, or one tenant. */
  readonly cpuKey: string;
  /** Groups with equal keys have one share of the DNS lookups: all releases of a module, or all tenants. */
  readonly dnsKey: string;
  /** For errors and metrics. It has no digest, so it is the same for all versions of a module. */
  readonly name: string;
}

/** The family of all tenants. That of a platform step is never empty. */
export const TENANTS = "";

export function isTenant({ family }: Group): boolean {
  return family === TENANTS;
}

const TENANT_PREFIX = "tenant ";

/** Like {@link isTenant}, for a group's name. */
export function isTenantName(name: string): boolean {
  return name.startsWith(TENANT_PREFIX);
}

export function tenantGroup(tenant: string): Group {
  const name = `${TENANT_PREFIX}${escaped(tenant, 63)}`;
  return { key: name, family: TENANTS, cpuKey: name, dnsKey: TENANTS, name };
}

/** A group that has no share in common with another. */
export function standaloneGroup(key: string, name: string): Group {
  return { key, family: key, cpuKey: key, dnsKey: key, name };
}

/**
 * A request does not identify its step, so steps of one module are told apart by their XR's kind and
 * the size of their Input. Its bytes vary, because Crossplane encodes maps in random order.
 */
export function stepGroup(
  source: ModuleSource,
  xrKind: string,
  inputBytes: number,
): Group {
  const family = releaseOf(source);
  const location = locationOf(source);
  const name = `module ${escaped(location)} for ${escaped(xrKind, 63) || "an Operation"}`;
  const key = `${inputBytes} ${name} ${family}`;
  return { key, family, cpuKey: family, dnsKey: location, name };
}

/** Releases have separate shares, so that a rollback does not queue behind the faulty release. */
function releaseOf(source: ModuleSource): string {
  switch (source.type) {
    case "OCI":
      return source.expectedDigest ?? source.ref.text;
    case "HTTP":
      return source.digest;
    case "Path":
      return source.path;
  }
}

/** Names the holder of a resource in another group's error. A tenant's name is not revealed there. */
export function holderText(group: Group): string {
  return isTenant(group) ? "tenants' modules" : group.name;
}
