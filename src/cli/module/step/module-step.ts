import { ANY_CREDENTIAL, type JsonObject } from "../../../admission/index.js";
import type { OciReference } from "../../../common/ports.js";
import { moduleObject } from "../shared/yaml-snippets.js";
import {
  compositionPolicyFor,
  hookPolicyFor,
} from "../shared/composition-policy.js";
import { grantRules, requiredCredentials } from "../shared/grant-rules.js";
import type { ArtifactOfModule } from "../shared/read-artifact.js";
import { pinnedText } from "../../common/references.js";
import {
  type ConfigField,
  configFields,
  requiredValues,
} from "./config-field.js";

/** A step of a Composition that runs a published module, and what goes with it. */
export interface ModuleStep {
  readonly name: string;
  readonly functionName: string;
  /** The module's reference, with its digest. */
  readonly ref: string;
  /** The XR field that chooses the module, for a tenant hook; null = the step pins `ref`. */
  readonly from: string | null;
  /** What the module may have and do in this step. */
  readonly compositionPolicy: string;
  /** What it requires of the operator's policy; null = nothing. */
  readonly operatorPolicy: string | null;
  /** Those that the module's request carries. */
  readonly credentials: readonly StepCredential[];
  /** What the module can be pulled with, under a name that no other has: it never sees that one. */
  readonly pullCredential: StepCredential;
  /** null = it has no schema for them. */
  readonly configFields: readonly ConfigField[] | null;
  /** The values that the schema asks for; null = none. */
  readonly config: JsonObject | null;
  /** Why the schema does not take that; null = it does. */
  readonly configProblem: string | null;
  /** `responseCache.maxAge`; null = the step has no response cache. */
  readonly cacheMaxAge: string | null;
}

/** A credential of a step, from a Secret that is called like it. */
export interface StepCredential {
  readonly name: string;
  readonly secretName: string;
  /** What the Secret must have for the module's variables. */
  readonly keys: readonly string[];
}

/** Makes the step for a module. */
export function stepFor(
  ref: OciReference,
  { artifact, configSchema, manifest }: ArtifactOfModule,
  functionName: string,
  cacheMaxAge: string | null = null,
  from: string | null = null,
): ModuleStep {
  const granted = manifest === null ? [] : [...grantRules(manifest)];
  // A rule for every credential would apply to every module.
  if (manifest?.requires.credentials.includes(ANY_CREDENTIAL))
    granted.push(
      "// Permit spendCredential for each step credential that the module should receive.\n",
    );
  const names = manifest === null ? [] : requiredCredentials(manifest);
  const fields = configSchema === null ? null : configFields(configSchema);
  const config = requiredValues(fields ?? []);
  const keysOf = (name: string) =>
    (manifest?.requires.env ?? [])
      .filter(({ credential }) => credential === name)
      .map(({ key }) => key);
  return {
    name: ref.location.split("/").at(-1) ?? "",
    functionName,
    ref: pinnedText(ref, artifact.digest),
    from,
    compositionPolicy:
      from === null
        ? compositionPolicyFor(manifest)
        : hookPolicyFor(manifest, ref.location),
    // A rule about what modules write would hold all others to it, too.
    operatorPolicy: granted.length === 0 ? null : granted.join("\n"),
    credentials: names.map((name) => credentialOf(name, keysOf(name))),
    pullCredential: credentialOf(freeName("registry", names), []),
    configFields: fields,
    config: Object.keys(config).length === 0 ? null : config,
    configProblem: manifest?.configSchema?.check(config) ?? null,
    cacheMaxAge,
  };
}

/** The step as a Composition has it. */
export function stepObject(step: ModuleStep) {
  const {
    cacheMaxAge,
    compositionPolicy,
    config,
    credentials,
    from,
    name,
    ref,
  } = step;
  return {
    step: name,
    functionRef: { name: step.functionName },
    input: {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      ...(from === null
        ? { module: moduleObject(ref) }
        : {
            module: { type: "OCI", from, allowEmpty: true },
            profile: "restricted",
          }),
      compositionPolicy,
      ...(cacheMaxAge !== null && { responseCache: { maxAge: cacheMaxAge } }),
      ...(config !== null && { config }),
    },
    ...(credentials.length > 0 && {
      credentials: credentials.map(credentialObject),
    }),
  };
}

/** One of a step's `credentials`. */
export function credentialObject({
  name,
  secretName,
}: StepCredential): JsonObject {
  const secretRef = { namespace: SECRET_NAMESPACE, name: secretName };
  return { name, source: "Secret", secretRef };
}

const SECRET_NAMESPACE = "crossplane-system";

function credentialOf(name: string, keys: readonly string[]): StepCredential {
  // A module may call its credential what Kubernetes calls no Secret.
  const secretName = name
    .toLowerCase()
    .replace(/[^a-z0-9.-]+/gu, "-")
    .replace(/^[.-]+|[.-]+$/gu, "");
  return { name, secretName: secretName || "secret", keys: [...new Set(keys)] };
}

function freeName(wanted: string, taken: readonly string[]): string {
  return taken.includes(wanted) ? freeName(`${wanted}-pull`, taken) : wanted;
}
