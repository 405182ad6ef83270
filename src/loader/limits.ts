import { demandOf, includesPlatform } from "../common/demand.js";
import type { RequestScope } from "../common/ports.js";

/**
 * Size limit for an OCI manifest. Registries accept 4 MiB, but a module's OCI manifest is a few KB,
 * and parsing 4 MiB of JSON blocks the event loop for over a second.
 */
export const MAX_IMAGE_MANIFEST_BYTES = 256 * 1024;

/** Size limit for one page of a referrers list, and for the index at the referrers tag. */
export const MAX_REFERRERS_BYTES = 1024 * 1024;

/** Size limit for a module manifest from any source. */
export const MAX_MODULE_MANIFEST_BYTES = 64 * 1024;

/** How long a request waits for a server before it falls back to cached data. */
export const RESOLVE_BUDGET_MS = 5_000;

/** Replaces {@link RESOLVE_BUDGET_MS} for CLI commands, which have no fallback. */
export const COMMAND_BUDGET_MS = 30_000;

/** How long a server may take to respond. */
export interface Timeouts {
  /** For tenants, and for requests that have a fallback. */
  readonly budgetMs: number;
  /**
   * For a platform request without a fallback, because a caching registry responds only after its
   * own download. Default: `budgetMs`.
   */
  readonly coldBudgetMs?: number | undefined;
}

/** The timeouts of an operation that sends several requests. */
export function doubled({ budgetMs, coldBudgetMs }: Timeouts): Timeouts {
  return {
    budgetMs: 2 * budgetMs,
    coldBudgetMs: 2 * (coldBudgetMs ?? budgetMs),
  };
}

/** The timeout of a request that has no fallback. */
export function coldTimeoutMs(
  { budgetMs, coldBudgetMs = budgetMs }: Timeouts,
  scope: RequestScope,
): number {
  return includesPlatform(demandOf(scope)) ? coldBudgetMs : budgetMs;
}

/**
 * A token or login that the registry has refused is replaced at this age, because the registry may
 * since have granted access that only a new one carries.
 */
export const REFUSED_CREDENTIAL_TTL_MS = 30_000;
