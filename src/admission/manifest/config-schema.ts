import type { JsonValue } from "../../util/formats/json.js";
import type { ConfigSchema, ManifestPurpose } from "./manifest.js";
import { compileSchema } from "../json-schema/compile.js";
import { type Failure, failureText } from "../json-schema/failure.js";
import { rootLocation } from "../json-schema/location.js";
import { Budget, WorkExceeded } from "../json-schema/budget.js";
import { evaluate } from "../json-schema/schema.js";

/** Limits the number of warnings, because each becomes an event on the composite resource. */
const maxWarnings = 10;

/** The result of `check` for a value that was not evaluated completely. */
export const budgetExceededMessage =
  "/: validation exceeds the step or depth limit for a module's schema";

/**
 * Compiles a manifest's `config.schema`. The schema is untrusted, so it is interpreted and never
 * turned into generated code.
 * @throws AdmissionError input-invalid
 */
export function compileConfigSchema(
  schema: JsonValue,
  purpose: ManifestPurpose = "run",
): ConfigSchema {
  const { root, tracksEvaluated, hasFormats, memoryBytes, patterns } =
    compileSchema(schema, purpose);
  return {
    memoryBytes,

    check(config) {
      try {
        const budget = new Budget(tracksEvaluated);
        const failure = evaluate(root, config, rootLocation, budget, null);
        return failure === null ? null : failureText(failure);
      } catch (thrown) {
        if (!(thrown instanceof WorkExceeded)) throw thrown;
        return budgetExceededMessage;
      } finally {
        patterns.trimCaches();
      }
    },

    warnings(config) {
      if (!hasFormats) return [];
      const warnings: Failure[] = [];
      try {
        // A separate pass with its own budget, so that `format` warnings can never fail validation.
        const budget = new Budget(tracksEvaluated, undefined, warnings);
        evaluate(root, config, rootLocation, budget, null);
      } catch (thrown) {
        if (!(thrown instanceof WorkExceeded)) throw thrown;
        return [];
      } finally {
        patterns.trimCaches();
      }
      const lines = warnings.slice(0, maxWarnings).map(failureText);
      return [...new Set(lines)];
    },
  };
}
