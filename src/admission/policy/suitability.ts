import { AdmissionError } from "../error.js";
import { guestfnConfigWarning } from "../guestfn-input.js";
import type { JsonValue } from "../../util/json.js";
import {
  guestfnCompatibility,
  isRuntimeTooOld,
  runtimeCompatibility,
} from "../manifest/compatibility.js";
import type { ModuleManifest } from "../manifest/manifest.js";

/**
 * Holds the runtime and the step's `config` to what the manifest needs.
 * @param module what messages call it
 * @param config read only when the manifest has a schema; undefined when the Input has none, which
 *   is the empty object
 * @returns what is to be said all the same, a line each
 * @throws AdmissionError runtime-too-old, config-invalid
 */
export function checkSuitability(
  manifest: ModuleManifest,
  module: string,
  config: () => JsonValue | undefined,
): readonly string[] {
  const { minRuntime, configSchema, isForGuestfn } = manifest;
  const level = isForGuestfn ? guestfnCompatibility : runtimeCompatibility;
  if (minRuntime !== null && isRuntimeTooOld(minRuntime, level)) {
    throw new AdmissionError(
      "runtime-too-old",
      `module ${module} requires runtime v${minRuntime} or newer, this is v${level}`,
    );
  }
  if (configSchema === null) return [];
  const given = config() ?? {};
  const problem = configSchema.check(given);
  if (problem !== null) {
    const hint = guestfnConfigWarning(given);
    throw new AdmissionError(
      "config-invalid",
      `module ${module}: config does not match the module's schema: ${problem}${hint === null ? "" : `; ${hint}`}`,
    );
  }
  return configSchema
    .remarks(given)
    .map((remark) => `module ${module}: config${remark}`);
}

/**
 * Holds a module's binary to the ABI its manifest declares.
 * @throws AdmissionError abi-mismatch
 */
export function checkAbi(
  manifest: ModuleManifest,
  module: string,
  abi: 1 | 2,
): void {
  if (manifest.abi === abi) return;
  throw new AdmissionError(
    "abi-mismatch",
    `module ${module}: its manifest declares abi ${manifest.abi}, but its binary is of abi ${abi}`,
  );
}
