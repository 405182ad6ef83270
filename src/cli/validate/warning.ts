import { existsSync } from "node:fs";
import { resolve } from "node:path";

import {
  type AdmittedInput,
  ANY_CREDENTIAL,
  type CompositeResource,
  DEFAULT_NAME_PREFIX,
  type Exposure,
  type Grants,
  guestfnConfigWarning,
  type InputCeilings,
} from "../../admission/index.js";
import { escaped, quoted } from "../../common/errors.js";
import { withheldNames } from "../../function/index.js";
import type { ModuleSource } from "../../common/ports.js";
import type { Warning as CodedWarning } from "../common/diagnostics.js";
import { restoreWarning } from "../common/restore-warning.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import type { FoundInput } from "../files/objects/steps.js";
import { misplacedFields } from "../crossplane/warnings/inputs.js";

/** A setting that is admitted but may be unintended. A warning never changes the exit code. */
export interface Warning extends CodedWarning<WarningCode> {
  /** The path of the field within the Input or the step, if the code does not imply it. */
  readonly field?: readonly string[];
}

/** The warning codes, which are documented in `docs/validate.md`. */
export type WarningCode =
  | "admission-policy"
  | "config-format"
  | "config-from"
  | "config-unknown"
  | "credential-undeclared"
  | "credential-withheld"
  | "declared-refused"
  | "deprecated-version"
  | "egress-https-only"
  | "egress-unsigned"
  | "field-undeclared"
  | "from-status"
  | "function-package"
  | "left-out"
  | "limit-at-ceiling"
  | "no-profile"
  | "not-pulled"
  | "not-recorded"
  | "not-resolved"
  | "not-run"
  | "manifest-for-any-module"
  | "path-missing"
  | "path-source"
  | "policy-remark"
  | "requirement-refused"
  | "step-invalid"
  | "tag-not-answered"
  | "unrestricted"
  | "unsafe-kind"
  | "xr-mismatch"
  /** --signed-manifests=audit admits the step, but enforce would refuse it. */
  | "not-enforced";

/** Returns the warnings about the fields beside the step's `input`. */
export function stepWarnings({ step }: FoundInput): Warning[] {
  const written = step?.written ?? {};
  const warnings = misplacedFields(written).map((name): Warning => ({
    code: "step-invalid",
    message: `a pipeline step has no field ${name}, so a cluster rejects or drops it: move it into input`,
    field: [name],
  }));
  if (written["function"])
    warnings.push({
      code: "function-package",
      message:
        "the step has function, so Crossplane starts that package without the chart's settings, such as the operator policy, signature keys and resource limits: use functionRef, or an ImageConfig whose runtime.configRef is the chart's DeploymentRuntimeConfig",
      field: ["function"],
    });
  return warnings;
}

/** Returns the warnings that depend only on the Input. */
export function inputWarnings(
  { input, step }: FoundInput,
  admitted: AdmittedInput,
  ceilings: InputCeilings,
): Warning[] {
  const { apiVersion, deprecated, limits, module } = admitted;
  const warnings: Warning[] = [];
  const warn = (code: WarningCode, message: string, field?: string[]) =>
    warnings.push({ code, message, ...(field && { field }) });
  if (deprecated) {
    warn(
      "deprecated-version",
      `apiVersion ${apiVersion} is deprecated: write wasm.fn.crossplane.io/v1`,
    );
  }
  const misread = guestfnConfigWarning(input?.["config"]);
  if (misread !== null) warn("config-from", misread, ["config", "from"]);
  if (module.kind === "from" && module.allowEmpty) {
    const message = restoreWarning(module.path);
    if (message !== null) warn("from-status", message);
  }
  const type = module.kind === "static" ? module.source.type : module.type;
  if (type === "Path" && step !== null) {
    warn(
      "path-source",
      "module.type Path names a file under the --module-dir of each runtime, and nothing pins what is in it: use OCI or HTTP",
    );
  }
  const written = objectOrEmpty(input?.["limits"]);
  const warnAtCeiling = (limit: "timeout" | "memory", ceiling: string) => {
    if ((written[limit] ?? null) === null) return;
    warn(
      "limit-at-ceiling",
      `limits.${limit} equals the runtime's ${ceiling}: a runtime with a lower one refuses it`,
      ["limits", limit],
    );
  };
  if (limits.timeoutMs === ceilings.timeoutMs)
    warnAtCeiling("timeout", `--module-timeout of ${ceilings.timeoutText}`);
  if (limits.memoryBytes === ceilings.memoryBytes)
    warnAtCeiling("memory", `--module-memory-limit of ${ceilings.memoryText}`);
  return warnings;
}

/**
 * Warns about a Path module or manifest that is not under `--module-dir`. This is not a refusal,
 * because the flag may name a directory that exists only on the server.
 */
export function missingFileWarnings(
  source: ModuleSource,
  moduleDir: string | null,
): Warning[] {
  if (source.type !== "Path" || moduleDir === null) return [];
  const files = { path: source.path, manifestPath: source.manifestPath };
  const warnings: Warning[] = [];
  for (const [field, file] of Object.entries(files)) {
    if (file === null || existsSync(resolve(moduleDir, file))) continue;
    warnings.push({
      code: "path-missing",
      message: `module.${field} ${quoted(file)} does not exist under --module-dir on this machine: a runtime without that file refuses the step`,
      field: ["module", field],
    });
  }
  return warnings;
}

/** The Cedar action that restricts each kind of response content (`Exposure`). */
const RULES: Record<Exposure, string> = {
  namespaces: "composeResource with context.objectNamespace",
  "required resources": "requireResource",
  conditions: "setCondition",
  context: "setContext",
};

/**
 * Returns warnings about likely errors in the compositionPolicy, and about actions that no policy
 * restricts for a module that the XR chooses.
 */
export function policyWarnings(
  lintWarnings: readonly string[],
  unrestricted: readonly Exposure[],
  { module, profile }: AdmittedInput,
): Warning[] {
  const warnings = lintWarnings.map((lintWarning): Warning => ({
    code: "policy-remark",
    message: `compositionPolicy: ${lintWarning}`,
  }));
  if (module.kind === "from" && profile === undefined) {
    warnings.push({
      code: "no-profile",
      message:
        "the composite resource chooses the module (module.from), and the step has no profile: unless the platform itself writes these XRs and their modules, add profile: restricted, or pass --module-from-profile if the server has it",
      field: ["module", "from"],
    });
  }
  if (unrestricted.length > 0) {
    warnings.push({
      code: "unrestricted",
      message: `the composite resource chooses the module (module.from), and no policy restricts ${unrestricted.map((exposure) => `${exposure} (${RULES[exposure]})`).join(", ")}`,
    });
  }
  if (module.kind === "from" && module.manifestPath !== null) {
    warnings.push({
      code: "manifest-for-any-module",
      message:
        "module.manifestPath is the manifest of whichever file the composite resource names: its grants apply to every module under --module-dir",
    });
  }
  return warnings;
}

/** Warns if a tenant step permits kinds that are never safe. */
export function unsafeKindWarnings(kinds: readonly string[]): Warning[] {
  if (kinds.length === 0) return [];
  return [
    {
      code: "unsafe-kind",
      message: `the composite resource chooses the module (module.from), and the compositionPolicy permits ${escaped(kinds.join(", "), 1000)}: such kinds let a tenant reach Secrets or other objects in other namespaces, so permit only other kinds, by name`,
      field: ["compositionPolicy"],
    },
  ];
}

/** The default of the chart's `admissionPolicy.kinds`. */
const COVERED_KIND = "core/ConfigMap";

/**
 * Warns if a claim's hook can add objects that the chart's admission policy does not cover by default.
 * @param xr null if unknown, in which case it may have a claim
 */
export function admissionPolicyWarnings(
  kinds: readonly string[],
  { profile }: AdmittedInput,
  xr: CompositeResource | null,
): Warning[] {
  if (!profile || kinds.length === 0) return [];
  if (xr !== null && (!xr.exists || xr.namespace !== "")) return [];
  const needs: string[] = [];
  if (kinds.includes("*"))
    needs.push(
      "admissionPolicy.kinds must list every kind that the hook adds, and the compositionPolicy permits any: permit them by name",
    );
  else if (kinds.some((kind) => kind !== COVERED_KIND))
    needs.push(
      `admissionPolicy.kinds must include ${escaped(kinds.join(", "), 1000)}`,
    );
  if (!profile.namePrefix.startsWith(DEFAULT_NAME_PREFIX))
    needs.push(
      `admissionPolicy.namePrefixes must include ${quoted(profile.namePrefix)}`,
    );
  return needs.map((need) => ({
    code: "admission-policy",
    message: `if the composite resource has claims, the chart's ${need}`,
    field: ["compositionPolicy"],
  }));
}

/** Warns if the step does not declare the credential that its module is pulled with. */
export function pullWarnings(
  { step }: FoundInput,
  source: ModuleSource,
  field: string,
): Warning[] {
  if (source.type !== "OCI" || source.credentials === null) return [];
  if (step === null || step.credentials.has(source.credentials)) return [];
  return [
    {
      code: "credential-undeclared",
      message: `${field} names the credential ${quoted(source.credentials)}, which the pipeline step does not declare: the module cannot be pulled with it`,
    },
  ];
}

/** A warning for each step credential that the module does not receive. */
export function withheldWarnings(
  credentials: ReadonlySet<string> | null,
  source: ModuleSource,
  { carried, credentials: requested }: Grants,
): Warning[] {
  const reason = requested.includes(ANY_CREDENTIAL)
    ? "a policy or the signed module manifest does not permit it"
    : "it has no manifest that requires it";
  return withheldNames(credentials ?? [], carried, source).map((name) => ({
    code: "credential-withheld",
    message: `the module does not get the step's credential ${quoted(name)}: ${reason}`,
  }));
}
