import { dirname, join } from "node:path";

import {
  AdmissionError,
  checkRuntimeAndConfig,
  toManifestLayer,
  type ManifestLayer,
  type ModuleManifest,
} from "../../../admission/index.js";
import { withFlagPrefix } from "../../files/flag-prefix.js";
import { readFileText } from "../../files/text.js";
import type { Print } from "../../common/exit-code.js";
import { exists, MANIFEST_NAME, shownPath } from "./project-files.js";

/** The file of `--manifest`, false for `--no-manifest`, or undefined for the default. */
export type ManifestOption = string | false | undefined;

/**
 * Reads the manifest of a module file, and prints which file it used. The default is `wasmfn.yaml`
 * next to the module. Returns null if there is none.
 * @param module the module's name in error messages
 * @throws AdmissionError manifest-invalid, runtime-too-old; FileError
 */
export async function readManifestFile(
  option: ManifestOption,
  wasmFile: string,
  module: string,
  print: Print,
): Promise<ManifestLayer | null> {
  if (option === false) return null;
  const file = option ?? join(dirname(wasmFile), MANIFEST_NAME);
  if (option === undefined && !(await exists(file))) {
    print(`no manifest: there is no ${shownPath(file)}`);
    return null;
  }
  print(`manifest ${shownPath(file)}`);
  const text = await (option === undefined
    ? readFileText(file)
    : withFlagPrefix("--manifest", () => readFileText(file)));
  const read = toManifestLayer(Buffer.from(text, "utf8"));
  if (read.kind === "error") {
    throw new AdmissionError(
      "manifest-invalid",
      `module ${module}: its manifest is invalid: ${shownPath(file)}: ${read.message}`,
    );
  }
  requireRuntime(read.value.manifest, module);
  return read.value;
}

/**
 * Checks that this runtime satisfies the manifest's `minRuntime`.
 * @throws AdmissionError runtime-too-old
 */
export function requireRuntime(manifest: ModuleManifest, module: string): void {
  // Skip the config schema, because the step's config is unknown here.
  const anyConfig = { ...manifest, configSchema: null };
  checkRuntimeAndConfig(anyConfig, module, () => undefined);
}
