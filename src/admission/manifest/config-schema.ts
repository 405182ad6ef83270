import type { JsonValue } from "../../util/json.js";
import type { ConfigSchema, ManifestPurpose } from "./manifest.js";
import { compileSchema } from "../json-schema/compile.js";
import { type Failure, failureText } from "../json-schema/failure.js";
import { rootPlace } from "../json-schema/place.js";
import { Run, WorkExceeded } from "../json-schema/run.js";
import { evaluate } from "../json-schema/schema.js";

/** Each is an event of the composite resource. */
const maxRemarks = 10;

const tooMuchWork =
  "/: validation exceeds the step or depth limit for a module's schema";

/**
 * Compiles a manifest's `config.schema`. Nothing of it becomes code: it is the module author's, and
 * this program trusts no module.
 * @throws AdmissionError input-invalid
 */
export function compileConfigSchema(
  schema: JsonValue,
  purpose: ManifestPurpose = "run",
): ConfigSchema {
  const { root, tracks, hasFormats } = compileSchema(schema, purpose);
  return {
    check(config) {
      try {
        const run = new Run(tracks);
        const failure = evaluate(root, config, rootPlace, run, null);
        return failure === null ? null : failureText(failure);
      } catch (thrown) {
        if (!(thrown instanceof WorkExceeded)) throw thrown;
        return tooMuchWork;
      }
    },

    remarks(config) {
      if (!hasFormats) return [];
      const remarks: Failure[] = [];
      try {
        // Apart from the check, which must not fail for what is only remarked.
        const run = new Run(tracks, undefined, remarks);
        evaluate(root, config, rootPlace, run, null);
      } catch (thrown) {
        if (!(thrown instanceof WorkExceeded)) throw thrown;
        return [];
      }
      const lines = remarks.slice(0, maxRemarks).map(failureText);
      return [...new Set(lines)];
    },
  };
}
