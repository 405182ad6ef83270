/**
 * Warns about the pins that another tool's next update may break. These are never certain
 * conflicts: a repository does not show whether the tool runs, or which files it reaches.
 */
import type { CompositionFile } from "./compositions.js";
import {
  excludeFlag,
  type Finding,
  pathText,
  usesExpectedDigest,
} from "./findings.js";
import { locationText, type NamedModule } from "./named-modules.js";
import type { ToolFile } from "./tool-files.js";
import { createDetector, type Updater } from "./updaters.js";

export function checkUpdaters(
  files: readonly CompositionFile[],
  toolFiles: readonly ToolFile[],
  inRef: boolean,
): Finding[] {
  const detect = createDetector(toolFiles);
  return files.flatMap(({ file, modules }) => {
    const lines = file.text.split("\n");
    return modules.flatMap((module) =>
      detect(module, lines).flatMap((updater) =>
        describe(module, updater, inRef),
      ),
    );
  });
}

function describe(
  module: NamedModule,
  { name, file, evidence, fix }: Updater,
  inRef: boolean,
): Finding[] {
  const fixes = fix === undefined ? [] : [fix];
  if (usesExpectedDigest(module, inRef))
    fixes.push("remove expectedDigest and run pin --in-ref");
  if (fixes.length === 0) return [];
  const source = file === null ? "the step" : pathText(file);
  const problem = `${name} may change module.oci.ref and leave a wrong or missing digest, because ${source} ${evidence}`;
  const alternative =
    file === null
      ? "otherwise remove the comment"
      : `otherwise silence this warning with ${excludeFlag(file)}`;
  const text = `${locationText(module.location)}: ${problem}: if it does, ${fixes.join(", then ")}; ${alternative}`;
  return [{ module, file, isCertain: false, text }];
}
