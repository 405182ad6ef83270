import { create, toBinary } from "@bufbuild/protobuf";

import {
  type Admission,
  AdmissionError,
  type AdmittedInput,
  type ChosenSource,
  type CompositeResource,
  type InputCeilings,
  isTenantStep,
  type JsonObject,
  type JsonValue,
  NO_GRANTS,
  requireConfig,
} from "../../admission/index.js";
import { describeSource } from "../../common/describe-source.js";
import { escaped } from "../../common/errors.js";
import {
  readConfig,
  readInput,
  refuseWithheldCredentials,
  scanRequest,
  type ScannedRequest,
} from "../../function/index.js";
import { RunFunctionRequestSchema } from "../../gen/run_function_pb.js";
import type { Logger, ModuleSource } from "../../common/ports.js";
import {
  redactedSettings,
  pathsText,
} from "../files/requests/recorded-requests.js";
import { readRequiredResources } from "../pipeline/composition.js";
import { refusedRequirements } from "../pipeline/refused-requirements.js";
import type { Findings, ModuleFinding, Verdict } from "./finding.js";
import { validationErrorsFrom, thrownBy } from "./validation-errors.js";
import { compositeOf, credentialsOf } from "./recorded.js";
import { resolveModule, type ResolveParts } from "./resolve.js";
import type { FoundInput } from "../files/objects/steps.js";
import {
  admissionPolicyWarnings,
  inputWarnings,
  missingFileWarnings,
  policyWarnings,
  pullWarnings,
  unsafeKindWarnings,
  withheldWarnings,
} from "./warning.js";
import type { TypeMeta } from "../files/objects/kubernetes-object.js";

/** The dependencies for checking an Input. */
export interface CheckParts {
  readonly admission: Admission;
  readonly ceilings: InputCeilings;
  /** The value of `--module-dir`, or null. */
  readonly moduleDir: string | null;
  /** The observed XR, or null if unknown. */
  readonly xr: ObservedXr | null;
  /** A placeholder for an XR that is unknown or does not exist. */
  readonly unknownXr: CompositeResource;
  /** Null if modules are not loaded. */
  readonly resolve: ResolveParts | null;
  readonly logger: Logger;
  /**
   * Returns and clears the audit-mode violations: errors that --signed-manifests=enforce would have
   * raised.
   */
  readonly takeAudited: () => readonly AdmissionError[];
}

/** An XR with its apiVersion and kind. */
export interface ObservedXr {
  readonly type: TypeMeta;
  readonly resource: CompositeResource;
}

/**
 * Checks one Input with the server's code, in the server's order.
 * @throws errors that are unrelated to the Input, such as an unreachable registry or a sandbox that
 * fails to start
 */
export async function checkInput(
  target: FoundInput,
  parts: CheckParts,
): Promise<Verdict> {
  const findings: Findings = {
    module: null,
    from: null,
    limits: null,
    profile: null,
    compositionPolicy: false,
    grants: null,
    warnings: [],
  };
  const redacted = redactedSettings(target.recorded?.leftOut ?? []);
  if (redacted.length > 0)
    findings.warnings.push({
      code: "left-out",
      message: `checked without ${pathsText(redacted)}, which was redacted from the recording`,
    });
  try {
    await admit(target, findings, parts);
    const audited = parts.takeAudited();
    findings.warnings.push(
      ...audited.map(({ message }) => ({
        code: "not-enforced" as const,
        message: `--signed-manifests=enforce would refuse it: ${message}`,
      })),
    );
    return { target, errors: [], ...findings };
  } catch (thrown) {
    // Discard this step's audit-mode violations, so that they are not reported for the next step.
    parts.takeAudited();
    return {
      target,
      errors: validationErrorsFrom(thrown),
      ...findings,
    };
  }
}

/**
 * @throws the error that the server would refuse the Input with, or an AggregateError of that and
 * further errors
 */
async function admit(
  target: FoundInput,
  findings: Findings,
  parts: CheckParts,
): Promise<void> {
  const { admission, ceilings, resolve } = parts;
  const request = scanRequest(requestBytes(target));
  const input = await readWholeInput(readInput(request), admission);
  findings.limits = input.limits;
  findings.profile = input.profile ? "restricted" : null;
  findings.compositionPolicy = input.compositionPolicy !== null;
  findings.warnings.push(...inputWarnings(target, input, ceilings));
  const { module } = input;
  if (module.kind === "from") findings.from = module.pathText;

  const xr = matchingXr(target, findings, parts);
  let chosen: Choice;
  try {
    const lintWarnings = await admission.policyWarnings(input);
    const unrestricted = await admission.unrestrictedExposures(input, xr);
    const kinds = await admission.permittedKinds(input, xr, parts.logger);
    findings.warnings.push(
      ...policyWarnings(lintWarnings, unrestricted, input),
      ...unsafeKindWarnings(kinds.unsafe),
      ...admissionPolicyWarnings(kinds.added, input, xr),
    );
    chosen = await chooseSource(input, xr, parts);
  } catch (thrown) {
    // Also report a missing config, which is required regardless of the module.
    const others = thrownBy(() => findConfig(input, request, xr));
    throw new AggregateError([thrown, ...others], "", { cause: thrown });
  }
  if (chosen.kind === "empty") return;
  await checkRequirements(target, input, xr, findings, parts);
  if (chosen.kind === "open") {
    findings.module = { type: chosen.type, location: null, digest: null };
    if (resolve === null) return;
    findings.warnings.push({
      code: "not-resolved",
      message:
        "not resolved: the composite resource chooses the module, give one with --xr",
    });
    return;
  }
  const config = findConfig(input, request, xr);
  const { source } = chosen;
  findings.module = describeModule(source);
  const field =
    module.kind === "from"
      ? `module.from: ${module.pathText} of the composite resource`
      : "module.oci.credentials";
  findings.warnings.push(...pullWarnings(target, source, field));
  const credentials = credentialsOf(target);
  if (resolve === null) {
    findings.warnings.push(...missingFileWarnings(source, parts.moduleDir));
    if (mayHaveManifest(source)) return;
    refuseWithheldCredentials({
      names: [...(credentials ?? [])],
      input,
      source,
      module: describeSource(source),
      hasManifest: false,
      grants: NO_GRANTS,
    });
    findings.warnings.push(...withheldWarnings(credentials, source, NO_GRANTS));
    return;
  }
  await resolveModule(
    {
      chosen,
      input,
      xr: xr ?? parts.unknownXr,
      request,
      config,
      credentials,
      recorded: target.recorded
        ? {
            ...target.recorded,
            request: { ...target.recorded.request, input: target.input },
          }
        : null,
    },
    findings,
    resolve,
  );
}

/**
 * Refuses a requirement of the step whose objects the server refuses for this XR. It is only a warning
 * if that depends on the objects, or on an unknown XR.
 * @throws AggregateError
 */
async function checkRequirements(
  { step }: FoundInput,
  input: AdmittedInput,
  xr: CompositeResource | null,
  { warnings }: Findings,
  parts: CheckParts,
): Promise<void> {
  if (step === null || !(isTenantStep(input) || input.profile)) return;
  const requirements = readRequiredResources({
    value: step.written,
    where: step.where,
  });
  const refusals = await refusedRequirements(
    { input, requirements, xr },
    parts,
  );
  const errors: AdmissionError[] = [];
  for (const { isCertain, message } of refusals)
    if (isCertain && xr !== null)
      errors.push(new AdmissionError("require-refused", message));
    else
      warnings.push({
        code: "requirement-refused",
        message: `${xr === null && isTenantStep(input) ? "for a tenant's XR, " : ""}the server can refuse every call, because ${message}`,
        field: ["requirements"],
      });
  if (errors.length > 0) throw new AggregateError(errors);
}

/** @throws AggregateError of all validation errors in the Input */
async function readWholeInput(
  input: JsonObject,
  admission: Admission,
): Promise<AdmittedInput> {
  try {
    return admission.readInput(input);
  } catch (thrown) {
    if (!(thrown instanceof AdmissionError)) throw thrown;
    const errors = await admission.validationErrors(input);
    throw new AggregateError(errors, "", { cause: thrown });
  }
}

/**
 * Builds the request that Crossplane would send, with only the fields that are known offline.
 * Credentials have no Secret data.
 */
function requestBytes(target: FoundInput): Uint8Array {
  const { input } = target;
  const source = { case: "credentialData", value: {} } as const;
  const credentials = [...(credentialsOf(target) ?? [])].map(
    (name) => [name, { source }] as const,
  );
  const request = create(RunFunctionRequestSchema, {
    ...(input !== null && { input }),
    credentials: Object.fromEntries(credentials),
  });
  return toBinary(RunFunctionRequestSchema, request);
}

/**
 * Returns the XR to check the Input against. Returns null if the XR is unknown, or if its type
 * differs from the Composition's composite type.
 */
function matchingXr(
  { recorded, step }: FoundInput,
  { warnings }: Findings,
  { xr, unknownXr }: CheckParts,
): CompositeResource | null {
  if (recorded !== undefined) return compositeOf(recorded);
  if (step?.compositeType === null) return unknownXr;
  if (xr === null || step === null) return xr?.resource ?? null;
  const want = typeText(step.compositeType);
  const got = typeText(xr.type);
  if (want === got || want === "") return xr.resource;
  warnings.push({
    code: "xr-mismatch",
    message: `--xr is ignored: it is ${got}, but the Composition is for ${want}`,
  });
  return null;
}

function typeText({ apiVersion, kind }: TypeMeta): string {
  return escaped(`${apiVersion} ${kind}`.trim(), 400);
}

/**
 * Finds the step's config, in the Input or through `configFrom`.
 * @returns null if the config comes from an unknown XR
 */
function findConfig(
  { configFrom }: AdmittedInput,
  request: ScannedRequest,
  xr: CompositeResource | null,
): (() => JsonValue | undefined) | null {
  if (configFrom === null) return () => readConfig(request);
  if (xr === null) return null;
  const found = xr.exists ? xr.field(configFrom.path) : null;
  requireConfig(configFrom, found);
  return () => (found?.kind === "found" ? found.value : undefined);
}

type Choice =
  ChosenSource | { readonly kind: "open"; readonly type: ModuleSource["type"] };

/**
 * Chooses the module source. Without an XR, checks everything about `module.from` except the module
 * that it selects.
 */
async function chooseSource(
  input: AdmittedInput,
  xr: CompositeResource | null,
  { admission, unknownXr, logger }: CheckParts,
): Promise<Choice> {
  const { module } = input;
  if (module.kind === "static" || xr !== null)
    return await admission.chooseSource(input, xr ?? unknownXr, logger);
  try {
    await admission.chooseSource(input, unknownXr, logger);
  } catch (thrown) {
    const isUnset =
      thrown instanceof AdmissionError && thrown.code === "from-unset";
    if (!isUnset) throw thrown;
  }
  return { kind: "open", type: module.type };
}

/**
 * An OCI artifact may include a module manifest. Other sources have a manifest only if the Input
 * specifies one.
 */
function mayHaveManifest(source: ModuleSource): boolean {
  switch (source.type) {
    case "OCI":
      return true;
    case "HTTP":
      return source.manifest !== null;
    case "Path":
      return source.manifestPath !== null;
  }
}

/** Omits a URL's query string, which may contain a secret. */
function describeModule(source: ModuleSource): ModuleFinding {
  const { type } = source;
  switch (type) {
    case "Path":
      return { type, location: source.path, digest: null };
    case "HTTP":
      return { type, location: source.url.location, digest: source.digest };
    case "OCI": {
      const { ref, expectedDigest } = source;
      const digest = ref.digest ?? expectedDigest;
      return { type, location: ref.text, digest };
    }
  }
}
