import { allowanceFor, largestFunctionAdvice } from "../../../engine/index.js";
import {
  DEFAULT_LIMIT_GIB,
  maxCompilableMiB,
} from "../../../runtime/memory-budget.js";
import type { Settings } from "../../../runtime/settings.js";
import { warningText } from "../../common/diagnostics.js";
import type { Print } from "../../common/exit-code.js";
import type { LocalModule } from "../shared/local-module.js";

/** Warns if a server with the default memory limit may be unable to compile the module. */
export function warnIfTooLarge(
  { file, largeFunctions }: LocalModule,
  config: Settings,
  print: Print,
): void {
  const sizeMiB = file.sizeBytes / 2 ** 20;
  const allowance = allowanceFor({ largeFunctions });
  const maxMiB = Math.max(0, maxCompilableMiB(config, allowance));
  if (sizeMiB <= maxMiB) return;
  const cause =
    largeFunctions !== undefined && maxMiB < maxCompilableMiB(config)
      ? `. ${largestFunctionAdvice(largeFunctions)}`
      : "";
  print(
    warningText(
      `the module has ${Math.ceil(sizeMiB)} MiB, and a server with the default memory limit of ${DEFAULT_LIMIT_GIB}Gi may not compile more than ${maxMiB} MiB. Publish precompiled code with --compiled-code-key, raise the server's resources.limits.memory, or make the module smaller${cause}`,
    ),
  );
}
