/**
 * Denials: failures that only the sandbox causes. A function that catches one may return a response
 * with resources missing, which Crossplane would delete. See docs/differences.md.
 */

/** What a pod has and the sandbox can deny. A manifest's `fallbacks` lists these names. */
export const FEATURES = [
  "apis",
  "env",
  "files",
  "http",
  "kubernetes",
  "memory",
  "processes",
  "sockets",
  "stack",
  "threads",
] as const;

export type Feature = (typeof FEATURES)[number];

export interface Denial {
  readonly feature: Feature;
  /** One line. It may quote text from the module, and so a secret. */
  readonly reason: string;
  /** The reason without any text that the module controls. */
  readonly summary: string;
  /** Whether it fails a call that has no fallback. Only a refused memory growth may not. */
  readonly isStrict: boolean;
}

export function isFeature(value: unknown): value is Feature {
  return FEATURES.some((feature) => feature === value);
}
