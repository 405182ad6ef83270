import type { JsonObject } from "../../../admission/index.js";
import type { OciReference } from "../../../common/ports.js";
import { moduleObject } from "../shared/yaml-snippets.js";
import {
  compositionPolicyFor,
  hookPolicyFor,
} from "../shared/composition-policy.js";
import {
  operatorPolicyFor,
  requiredCredentials,
} from "../shared/grant-rules.js";
import {
  pullCredentialName,
  type SecretReference,
} from "../shared/pull-secret.js";
import type { ModuleArtifact } from "../shared/read-artifact.js";
import { pinnedText } from "../../common/references.js";
import {
  type ConfigField,
  configFields,
  requiredValues,
} from "./config-field.js";

/**
 * A generated Composition step for a published module, with the policies and credentials that it
 * needs.
 */
export interface ModuleStep {
  readonly name: string;
  readonly functionName: string;
  /** The module's reference, with its digest. */
  readonly ref: string;
  /** The XR field that chooses the module, for a tenant hook; null = the step pins `ref`. */
  readonly from: string | null;
  /** The Cedar rules for the step's `compositionPolicy`. */
  readonly compositionPolicy: string;
  /** The rules that the operator policy needs; null = none. */
  readonly operatorPolicy: string | null;
  /** The credentials that the module receives. */
  readonly credentials: readonly StepCredential[];
  /** The pull credential. It has a distinct name, because the module never receives it. */
  readonly pullCredential: StepCredential;
  /** Whether the step uses `pullCredential`. Otherwise that is only an example. */
  readonly hasPullSecret: boolean;
  /** null = the module has no config schema. */
  readonly configFields: readonly ConfigField[] | null;
  /** Values for the required config fields; null = none. */
  readonly config: JsonObject | null;
  /** Why `config` does not satisfy the schema; null if it is valid. */
  readonly configProblem: string | null;
  /** `responseCache.maxAge`; null = the step has no response cache. */
  readonly cacheMaxAge: string | null;
}

/** A step credential, backed by a Secret. */
export interface StepCredential {
  readonly name: string;
  readonly secret: SecretReference;
  /** The Secret keys that the module's environment variables need. */
  readonly keys: readonly string[];
}

/** The flags of `module step` that shape the step. */
export interface StepOptions {
  readonly functionName: string;
  readonly responseCache?: string;
  readonly from?: string;
  readonly pullSecret?: SecretReference;
}

/** Generates the step for a module. */
export function stepFor(
  ref: OciReference,
  { artifact, configSchema, manifest }: ModuleArtifact,
  options: StepOptions,
): ModuleStep {
  const { from = null, functionName, pullSecret, responseCache } = options;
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
    operatorPolicy: operatorPolicyFor(manifest),
    credentials: names.map((name) => credentialOf(name, keysOf(name))),
    pullCredential: credentialOf(pullCredentialName(names), [], pullSecret),
    hasPullSecret: pullSecret !== undefined,
    configFields: fields,
    config: Object.keys(config).length === 0 ? null : config,
    configProblem: manifest?.configSchema?.check(config) ?? null,
    cacheMaxAge: responseCache ?? null,
  };
}

/** The step as an entry of a Composition's `pipeline`. */
export function stepObject(step: ModuleStep) {
  const { cacheMaxAge, compositionPolicy, config, from, name, ref } = step;
  const pull = step.hasPullSecret ? step.pullCredential : null;
  const credentials = [...step.credentials, ...(pull === null ? [] : [pull])];
  return {
    step: name,
    functionRef: { name: step.functionName },
    input: {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      ...(from === null
        ? { module: moduleObject(ref, pull?.name) }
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

/** An entry of a step's `credentials`. */
export function credentialObject({
  name,
  secret,
}: Pick<StepCredential, "name" | "secret">) {
  return { name, source: "Secret", secretRef: { ...secret } };
}

/** The entries of a step's `credentials` for these names, as one line of YAML. */
export function credentialsExample(names: readonly string[]): string {
  const entries = names.map((name) => credentialObject(credentialOf(name, [])));
  return `credentials: ${JSON.stringify(entries)}`;
}

const SECRET_NAMESPACE = "crossplane-system";

function credentialOf(
  name: string,
  keys: readonly string[],
  secret = secretNamedAfter(name),
): StepCredential {
  return { name, secret, keys: [...new Set(keys)] };
}

function secretNamedAfter(credential: string): SecretReference {
  // A credential name is not always a valid Secret name.
  const name = credential
    .toLowerCase()
    .replace(/[^a-z0-9.-]+/gu, "-")
    .replace(/^[.-]+|[.-]+$/gu, "");
  return { namespace: SECRET_NAMESPACE, name: name || "secret" };
}
