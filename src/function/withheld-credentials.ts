/**
 * In a pod, a function receives every credential of its step. Without one it may return fewer
 * resources, which Crossplane would delete, so the step is refused instead.
 */
import {
  AdmissionError,
  type AdmittedInput,
  ANY_CREDENTIAL,
  type Grants,
  isTenantStep,
} from "../admission/index.js";
import { listed, quoted } from "../common/errors.js";
import type { ModuleSource } from "../common/ports.js";
import { manifestRemedy } from "./manifest-remedy.js";
import { withheldNames } from "./request/credentials.js";

/** A step's credentials, and the module that should receive them. */
export interface StepCredentials {
  readonly names: readonly string[];
  readonly input: AdmittedInput;
  readonly source: ModuleSource;
  /** The module's description in messages. */
  readonly module: string;
  readonly hasManifest: boolean;
  readonly grants: Grants;
}

/**
 * Refuses a step with a credential that its module does not receive, other than the pull credential.
 * A `module.from` step is exempt, because its credentials serve every module that an XR may choose.
 * @throws AdmissionError credential-withheld
 */
export function refuseWithheldCredentials(step: StepCredentials): void {
  const { grants, input, module, names, source } = step;
  if (isTenantStep(input)) return;
  // Sorted, because Crossplane sends credentials in random order.
  const withheld = withheldNames(names, grants.carried, source).sort();
  if (withheld.length === 0) return;
  const [noun, pronoun] =
    withheld.length === 1 ? ["credential", "it"] : ["credentials", "them"];
  const shown = listed(withheld.map((name) => quoted(name)));
  throw new AdmissionError(
    "credential-withheld",
    `module ${module} would run without the step's ${noun} ${shown}, because ${causeAndRemedy(step, pronoun)}; or remove ${pronoun} from the step's credentials`,
  );
}

function causeAndRemedy(
  { grants, hasManifest }: StepCredentials,
  pronoun: string,
): string {
  if (grants.credentials.includes(ANY_CREDENTIAL))
    return `a policy or the signed module manifest does not permit ${pronoun}: permit spendCredential in the operator policy (--sandbox-policy-file), and in the compositionPolicy and the signed module manifest if they restrict credentials`;
  const cause = hasManifest
    ? `the module manifest does not require ${pronoun}`
    : "the module has no manifest";
  return `${cause}: ${manifestRemedy(`add ${pronoun} to requires.credentials`, hasManifest)}`;
}
