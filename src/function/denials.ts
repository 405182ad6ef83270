import type { ModuleManifest } from "../admission/index.js";
import type { Denial } from "../common/denials.js";
import { EngineError } from "../engine/index.js";
import { manifestRemedy } from "./manifest-remedy.js";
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
  manifest: Pick<ModuleManifest, "fallbacks"> | null,
  module: string,
): void {
  const denial = denials.find(
    ({ feature, isStrict }) =>
      isStrict && !manifest?.fallbacks.includes(feature),
  );
  if (denial === undefined) return;
  const { feature, reason, summary } = denial;
  const shown = hasSecrets() ? summary : reason;
  const remedy = manifestRemedy(
    `add ${feature} to fallbacks`,
    manifest !== null,
  );
  throw new EngineError(
    feature === "memory" ? "run-memory" : "run-denied",
    `module ${module} failed: ${shown}; the function continued, so its response may be incomplete: if that is intended, ${remedy}`,
    shown === reason ? {} : { detail: redact(reason) },
  );
}
