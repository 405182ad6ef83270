/** What follows a passing comparison on stderr. */
import { warningText } from "../../../../common/diagnostics.js";
import type { Print } from "../../../../common/exit-code.js";
import { escapeForTerminal } from "../../../../common/guest-log.js";
import { switchWarnings } from "../../../shared/switch-warnings.js";
import type { CompareContext } from "../../context.js";
import type { Options } from "../../inputs/options.js";
import { lacksWarmUp } from "../../run/modules.js";
import type { ReplacedSteps, Sample } from "../../samples.js";
import { isModule } from "../../versions.js";
import { printAdvice, pushAdvice } from "./advice.js";
import { medianTimes, warmUpAdvice } from "./speed.js";

/** Only the names of existing resources are compared with the export, so a pass has this limit. */
export const SERVER_SCOPE =
  "both sides had only the given variables and files: if the pod has others, or other arguments, compare again with those";

interface Passed {
  /** The argument `<new>`. */
  readonly file: string;
  /** A request for which both versions succeeded. */
  readonly sample: Sample | undefined;
  readonly replacement: ReplacedSteps | undefined;
}

export async function printAfterPass(
  { file, replacement, sample }: Passed,
  compareContext: CompareContext,
  options: Options,
  print: Print,
): Promise<void> {
  const times = medianTimes(compareContext);
  if (times !== null) print(times);
  const next = compareContext.versions.new;
  if (!isModule(next) || next.ref !== null) return;

  const { env = [] } = options;
  if (sample && (await lacksWarmUp(next, env, compareContext.parts)))
    printAdvice(
      warmUpAdvice(file, next, sample, compareContext, options),
      print,
    );
  if (replacement === undefined) return;
  for (const warning of switchWarnings(replacement.steps, next.manifest, env))
    print(escapeForTerminal(warningText(warning)));
  printAdvice(pushAdvice(file, next, replacement, options), print);
}
