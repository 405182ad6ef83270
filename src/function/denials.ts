import type { Denial, Feature } from "../common/denials.js";
import { EngineError } from "../engine/index.js";
import type { RunSecrets } from "./secrets/request-secrets.js";

/** A run that returned a response without a fatal result. */
interface SuccessfulRun extends RunSecrets {
  readonly denials: readonly Denial[];
}

/**
 * Fails a run that continued after a denial, unless its module manifest declares that fallback.
 * @throws EngineError run-denied, run-memory
 */
export function requireFallbacks(
  { denials, hasSecrets, redact }: SuccessfulRun,
  fallbacks: readonly Feature[],
  module: string,
): void {
  const denial = denials.find(
    ({ feature, isStrict }) => isStrict && !fallbacks.includes(feature),
  );
  if (denial === undefined) return;
  const { feature, reason, summary } = denial;
  const shown = hasSecrets() ? summary : reason;
  throw new EngineError(
    feature === "memory" ? "run-memory" : "run-denied",
    `module ${module} failed: ${shown}; the function continued, so its response may be incomplete: if that is intended, add ${feature} to fallbacks in the module manifest`,
    shown === reason ? {} : { detail: redact(reason) },
  );
}
