import { locationOf } from "./describe-source.js";
import { escaped } from "./errors.js";
import type { ModuleSource } from "./ports.js";

/** The calls that have one share of the pod: those of a platform step, or of a tenant. */
export interface Group {
  readonly key: string;
  /** The groups of a family also have a share together: all steps of one module, or all tenants. */
  readonly family: string;
  /** For errors and metrics. It has no digest, so it is the same for all versions of a module. */
  readonly name: string;
}

/** A module's family is its location, which cannot be empty. */
export const TENANTS = "";

export function tenantGroup(tenant: string): Group {
  const name = `tenant ${escaped(tenant, 63)}`;
  return { key: name, family: TENANTS, name };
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
  const family = locationOf(source);
  const name = `module ${escaped(family)} for ${escaped(xrKind, 63) || "an Operation"}`;
  return { key: `${inputBytes} ${name}`, family, name };
}

/** Names the holder of a resource in another group's error. A tenant's name is not revealed there. */
export function holderText({ family, name }: Group): string {
  return family === TENANTS ? "tenants' modules" : name;
}
