import { toBinary } from "@bufbuild/protobuf";

import {
  AdmissionError,
  type AdmittedInput,
  checkRuntimeAndConfig,
  type CompositeResource,
  guestfnEgressWarning,
  type JsonValue,
  type ModuleManifest,
  responseRefusalCodes,
} from "../../admission/index.js";
import {
  type ChosenModule,
  withModuleName,
  prepareModule,
  type ScannedRequest,
} from "../../function/index.js";
import { listed, quoted } from "../../common/errors.js";
import { RunFunctionRequestSchema } from "../../gen/run_function_pb.js";
import {
  isCausedByOutage,
  type Loader,
  LoaderError,
  type ResolvedModule,
} from "../../loader/index.js";
import type { Digest, ModuleSource } from "../../common/ports.js";
import type { Runtime } from "../../runtime/create.js";
import {
  type Recording,
  requestOf,
} from "../files/requests/recorded-requests.js";
import { reasonText, warningText } from "../common/error-text.js";
import type { Print } from "../common/exit-code.js";
import { withProgress } from "../common/guest-log.js";
import { unboundedScope } from "../common/scope.js";
import { replay } from "../../runtime/replay.js";
import { unmetRequirements } from "../pipeline/requirements.js";
import type { Findings } from "./finding.js";
import { withheldWarnings } from "./warning.js";

/** The dependencies for resolving modules. */
export interface ResolveParts {
  readonly runtime: Runtime;
  /** Prints the progress of loading a module, which may take minutes. */
  readonly print: Print;
}

const scope = unboundedScope();

/** A step whose module source is known. */
export interface ChosenStep {
  readonly chosen: ChosenModule;
  readonly input: AdmittedInput;
  readonly xr: CompositeResource;
  readonly request: ScannedRequest;
  /** Reads the module's config. Null if the config is unknown. */
  readonly config: (() => JsonValue | undefined) | null;
  /** Names of the request's credentials, or null if unknown. */
  readonly credentials: ReadonlySet<string> | null;
  /** A complete recorded request with the step's Input, or null. */
  readonly recorded: Recording | null;
}

/**
 * Loads a module and its manifest, then runs the server's remaining checks in order: compatibility
 * with the runtime and the step's config, grants, and compilation. Pulls with the local Docker
 * config, because Secrets are available only in the cluster.
 * @throws the error that the server would refuse the step with, or an AggregateError of that and
 * further errors
 */
export async function resolveModule(
  step: ChosenStep,
  findings: Findings,
  parts: ResolveParts,
): Promise<void> {
  const { source } = step.chosen;
  // This pull comes first because it fills the cache, so that nothing is downloaded twice.
  const pullError =
    source.type === "Path"
      ? null
      : await uncachedPullError(step, parts.runtime);
  if (pullError !== null && !isInconclusive(source, pullError)) throw pullError;
  let found: ResolvedModule;
  try {
    found = await resolveWith(parts.runtime.loader(), step);
  } catch (thrown) {
    const reason = clusterCredentialWarning(source, thrown);
    if (reason === null) throw thrown;
    findings.warnings.push({ code: "not-resolved", message: reason });
    return;
  }
  const { module, warning } = found;
  if (warning !== null)
    findings.warnings.push({
      code: "tag-not-answered",
      message: warningText(warning),
    });
  else if (pullError !== null)
    findings.warnings.push({
      code: "not-pulled",
      message: `only the cached module was checked, so a new pod may be unable to pull it: ${pullFailureText(pullError)}`,
    });
  if (findings.module !== null)
    findings.module = { ...findings.module, digest: digestOf(source, found) };
  try {
    await checkModule(found, step, findings, parts);
  } catch (thrown) {
    throw withModuleName(thrown, module.description);
  }
}

function resolveWith(
  loader: Loader,
  { chosen, credentials }: ChosenStep,
): Promise<ResolvedModule> {
  const { redirectPolicy, signature, source } = chosen;
  return loader.resolve(
    withoutCredentials(source, credentials),
    { credentialOf: () => null, redirectPolicy, signature },
    scope,
  );
}

/** Returns why a pod with an empty cache could not pull the module, or null if it could. */
async function uncachedPullError(
  step: ChosenStep,
  runtime: Runtime,
): Promise<LoaderError | null> {
  try {
    const found = await resolveWith(runtime.uncachedLoader(), step);
    await found.readModuleManifest(scope);
    return null;
  } catch (thrown) {
    if (thrown instanceof LoaderError) return thrown;
    throw thrown;
  }
}

/**
 * The detail of access-unproven is about permission to use the cached module, which is irrelevant to
 * a new pod. Its cause has the outage's own detail.
 */
function pullFailureText(error: LoaderError): string {
  const failure = error.code === "access-unproven" ? error.cause : error;
  return reasonText(error.message, failure);
}

/** Whether a pull failed because of an outage, or for lack of a credential that the cluster has. */
function isInconclusive(source: ModuleSource, error: LoaderError): boolean {
  return (
    isCausedByOutage(error) || clusterCredentialWarning(source, error) !== null
  );
}

/**
 * Removes the pull credential from a source. A credential that the step does not declare is kept,
 * so that the step is refused as it would be on the server.
 */
function withoutCredentials(
  source: ModuleSource,
  declared: ReadonlySet<string> | null,
): ModuleSource {
  if (source.type !== "OCI" || source.credentials === null) return source;
  const isMissing = declared !== null && !declared.has(source.credentials);
  return isMissing ? source : { ...source, credentials: null };
}

/**
 * Returns a warning if the pull failed for lack of a credential from a cluster Secret, otherwise
 * null.
 */
function clusterCredentialWarning(
  source: ModuleSource,
  thrown: unknown,
): string | null {
  if (source.type !== "OCI" || source.credentials === null) return null;
  const isAboutCredentials =
    thrown instanceof LoaderError &&
    (thrown.code === "registry-auth-failed" ||
      thrown.code === "pull-credential-invalid");
  return isAboutCredentials
    ? `not resolved: the step credential ${quoted(source.credentials)} is in the cluster, and the pull with the local Docker config failed: ${reasonText(thrown.message, thrown)}`
    : null;
}

/** Compositions pin the digest of the OCI manifest, not that of the module layer. */
function digestOf(source: ModuleSource, found: ResolvedModule): Digest {
  return source.type === "OCI"
    ? (found.imageDigest ?? found.module.digest)
    : found.module.digest;
}

async function checkModule(
  found: ResolvedModule,
  step: ChosenStep,
  findings: Findings,
  parts: ResolveParts,
): Promise<void> {
  const { admission, engine, logger } = parts.runtime;
  const { chosen, credentials, request, xr } = step;
  const { warnings } = findings;
  const module = found.module.description;
  const policyRequest = {
    module,
    compositionPolicy: chosen.policy,
    input: step.input,
    xr,
  };
  const { lease } = await prepareModule(
    found,
    {
      chosen,
      input: step.input,
      xr,
      request,
      scope,
      logger,
      offline: { credentials },
      checkCompatibility: (manifest) =>
        checkCompatibility(manifest, module, step, findings),
      async onGranted(manifest) {
        const refusals = await admission.declaredRefusals(
          { ...policyRequest, manifest },
          logger,
        );
        for (const message of refusals)
          warnings.push({ code: "declared-refused", message });
      },
      onLoad(grants) {
        const { carried, env } = grants;
        warnings.push(...withheldWarnings(credentials, chosen.source, grants));
        findings.grants = {
          credentials: [...carried],
          env: env.map(({ name }) => name),
        };
      },
    },
    {
      admission,
      engine: {
        load: (...args) =>
          withProgress(
            parts.print,
            engine().load(...args),
            () => `compiling module ${module}`,
          ),
      },
    },
  );
  lease.release();
  if (
    admission.responsePolicy(policyRequest, logger) !== null &&
    step.recorded !== null
  )
    await checkResponse(step.recorded, credentials, findings, parts.runtime);
}

/**
 * Replays a recorded request, to check the module's response and requirements against the policies.
 * @param credentials those of the step, which may have had more when the request was recorded
 */
async function checkResponse(
  { request, time, where }: Recording,
  credentials: ReadonlySet<string> | null,
  { warnings }: Findings,
  runtime: Runtime,
): Promise<void> {
  const message = requestOf(request, where);
  message.credentials = Object.fromEntries(
    Object.entries(message.credentials).filter(
      ([name]) => credentials?.has(name) ?? true,
    ),
  );
  const { calls, explanation, response } = await replay(
    toBinary(RunFunctionRequestSchema, message),
    { atUnixMs: Date.parse(time), seed: 0 },
    runtime,
  );
  const { code, reason } = explanation;
  const refusal = responseRefusalCodes.find((each) => each === code);
  if (refusal !== undefined) throw new AdmissionError(refusal, reason ?? "");
  const unmet = unmetRequirements(message, response).map(({ name }) =>
    quoted(name),
  );
  const unmetReason =
    unmet.length > 0
      ? `it requires ${listed(unmet)}, which the recorded request does not have`
      : null;
  const why =
    calls.length > 0
      ? `it sends HTTP requests to ${listed(calls)}`
      : (reason ?? unmetReason);
  if (why !== null)
    warnings.push({
      code: "not-run",
      message: `the module's response was not checked against the policies: ${why}`,
    });
}

/** Validates the step's known values against the module's manifest. */
function checkCompatibility(
  manifest: ModuleManifest,
  description: string,
  { chosen, config }: ChosenStep,
  { warnings }: Findings,
): readonly string[] {
  const isConfigUnknown = config === null && manifest.configSchema !== null;
  const known = isConfigUnknown
    ? { ...manifest, configSchema: null }
    : manifest;
  try {
    const formatWarnings = checkRuntimeAndConfig(known, description, () =>
      config?.(),
    );
    for (const message of formatWarnings)
      warnings.push({ code: "config-format", message });
    if (isConfigUnknown)
      warnings.push({
        code: "config-unknown",
        message:
          "the config was not validated against the module's schema: it comes from the composite resource, pass one with --xr",
      });
    return formatWarnings;
  } finally {
    if (manifest.requires.egress.length > 0 && chosen.signature === null)
      warnings.push({
        code: "egress-unsigned",
        message:
          "the module requires egress (requires.egress.http), and its signature is not verified",
      });
    const httpsOnly = guestfnEgressWarning(manifest);
    if (httpsOnly !== null)
      warnings.push({ code: "egress-https-only", message: httpsOnly });
  }
}
