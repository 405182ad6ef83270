import { toBinary } from "@bufbuild/protobuf";

import {
  AdmissionError,
  type AdmittedInput,
  checkSuitability,
  type CompositeResource,
  type JsonValue,
  type ModuleManifest,
  responseRefusalCodes,
} from "../../admission/index.js";
import {
  type ChosenModule,
  namingModule,
  prepareModule,
  type ScannedRequest,
} from "../../function/index.js";
import { listed, quoted } from "../../common/errors.js";
import { RunFunctionRequestSchema } from "../../gen/run_function_pb.js";
import { LoaderError, type ResolvedModule } from "../../loader/index.js";
import type { Digest, ModuleSource } from "../../common/ports.js";
import { createRequestScope } from "../../common/request-scope.js";
import type { Runtime } from "../../runtime/create.js";
import { type Recording, requestOf } from "../files/recorded-requests.js";
import { reasonText, warningText } from "../common/error-text.js";
import { replay, unmetBy } from "../../runtime/replay.js";
import type { Findings } from "./finding.js";
import { withheldWarnings } from "./warning.js";

/** What modules are resolved with. */
export interface ResolveParts {
  readonly runtime: Runtime;
  /** Called before what may take minutes. */
  readonly onLoad: (moduleDescription: string) => void;
}

const scope = createRequestScope({ deadlineAtMs: Infinity });

/** A step whose module is known by name. */
export interface ChosenStep {
  readonly chosen: ChosenModule;
  readonly input: AdmittedInput;
  readonly xr: CompositeResource;
  readonly request: ScannedRequest;
  /** Reads the module's configuration; null = nobody knows it. */
  readonly config: (() => JsonValue | undefined) | null;
  /** Names of the credentials that the request carries; null = nobody knows. */
  readonly credentials: ReadonlySet<string> | null;
  /** A whole request, with the step's Input; null = there is none. */
  readonly recorded: Recording | null;
}

/**
 * Reads a module and its manifest and goes on where admission ends, in the order of the server: does
 * the module suit the runtime and the step's config, may it have what it asks for, does it compile.
 * It is pulled with this machine's Docker config: what is in a Secret is known in the cluster only.
 * @throws what the server would refuse the step with; AggregateError of that and what else it would
 */
export async function resolveModule(
  step: ChosenStep,
  findings: Findings,
  parts: ResolveParts,
): Promise<void> {
  const { chosen, credentials } = step;
  const { redirectFence, signature, source } = chosen;
  const loader = parts.runtime.loader();
  let found: ResolvedModule;
  try {
    found = await loader.resolve(
      withoutCredentials(source, credentials),
      { credentialOf: () => null, redirectFence, signature },
      scope,
    );
  } catch (thrown) {
    const reason = ownCredentialFailure(source, thrown);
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
  if (findings.module !== null)
    findings.module = { ...findings.module, digest: digestOf(source, found) };
  try {
    await judgeModule(found, step, findings, parts);
  } catch (thrown) {
    throw namingModule(thrown, module.description);
  }
}

/** One that the step does not declare stays, so that it is refused as the server would. */
function withoutCredentials(
  source: ModuleSource,
  declared: ReadonlySet<string> | null,
): ModuleSource {
  if (source.type !== "OCI" || source.credentials === null) return source;
  const isMissing = declared !== null && !declared.has(source.credentials);
  return isMissing ? source : { ...source, credentials: null };
}

/** Why a module that needs a Secret of the cluster cannot be had here; null = it is no such thing. */
function ownCredentialFailure(
  source: ModuleSource,
  thrown: unknown,
): string | null {
  if (source.type !== "OCI" || source.credentials === null) return null;
  const isAboutCredentials =
    thrown instanceof LoaderError &&
    (thrown.code === "registry-auth-failed" ||
      thrown.code === "pull-credential-invalid");
  return isAboutCredentials
    ? `not resolved: the step credential ${quoted(source.credentials)} is in the cluster, and with this machine's Docker config: ${reasonText(thrown.message, thrown)}`
    : null;
}

/** What is pinned in Compositions is the digest of the OCI manifest, not that of the module in it. */
function digestOf(source: ModuleSource, found: ResolvedModule): Digest {
  return source.type === "OCI"
    ? (found.imageDigest ?? found.module.digest)
    : found.module.digest;
}

async function judgeModule(
  found: ResolvedModule,
  step: ChosenStep,
  findings: Findings,
  parts: ResolveParts,
): Promise<void> {
  const { admission, engine, logger } = parts.runtime;
  const { chosen, credentials, request, xr } = step;
  const { warnings } = findings;
  const module = found.module.description;
  const asked = {
    module,
    compositionPolicy: chosen.policy,
    input: step.input,
    xr,
  };
  const { lease } = await prepareModule(
    found,
    {
      chosen,
      xr,
      request,
      scope,
      logger,
      offline: { credentials },
      checkCompatibility: (manifest) =>
        suitModule(manifest, module, step, findings),
      async onGranted(grants, manifest) {
        const refusals =
          manifest &&
          (await admission.declaredRefusals({ ...asked, manifest }, logger));
        for (const message of refusals ?? [])
          warnings.push({ code: "declared-refused", message });
        warnings.push(...withheldWarnings(credentials, chosen.source, grants));
      },
      onLoad({ carried, env }) {
        findings.grants = {
          credentials: [...carried],
          env: env.map(({ name }) => name),
        };
        parts.onLoad(module);
      },
    },
    { admission, engine: { load: (...args) => engine().load(...args) } },
  );
  lease.release();
  if (admission.fenceAnswer(asked, logger) !== null && step.recorded !== null)
    await judgeAnswer(step.recorded, findings, parts.runtime);
}

/** Runs the module, since a policy has rules for what it writes or asks Crossplane for. */
async function judgeAnswer(
  { request, time, where }: Recording,
  { warnings }: Findings,
  runtime: Runtime,
): Promise<void> {
  const asked = requestOf(request, where);
  const { calls, explanation, response } = await replay(
    toBinary(RunFunctionRequestSchema, asked),
    { atUnixMs: Date.parse(time), seed: 0 },
    runtime,
  );
  const { code, reason } = explanation;
  const refusal = responseRefusalCodes.find((each) => each === code);
  if (refusal !== undefined) throw new AdmissionError(refusal, reason ?? "");
  const unmet = unmetBy(asked, response).map((name) => quoted(name));
  const lack =
    unmet.length > 0
      ? `it asks Crossplane for ${listed(unmet)}, which the request does not have`
      : null;
  const why = calls.length > 0 ? `it calls ${listed(calls)}` : (reason ?? lack);
  if (why !== null)
    warnings.push({
      code: "not-run",
      message: `the module's response was not checked against the policies: ${why}`,
    });
}

/** Holds what is known of the step to what the module needs. */
function suitModule(
  manifest: ModuleManifest,
  description: string,
  { chosen, config }: ChosenStep,
  { warnings }: Findings,
): readonly string[] {
  const isOpen = config === null && manifest.configSchema !== null;
  const known = isOpen ? { ...manifest, configSchema: null } : manifest;
  try {
    const remarks = checkSuitability(known, description, () => config?.());
    for (const message of remarks)
      warnings.push({ code: "config-format", message });
    if (isOpen)
      warnings.push({
        code: "config-unknown",
        message:
          "the config was not validated against the module's schema: it comes from the composite resource, pass one with --xr",
      });
    return remarks;
  } finally {
    if (manifest.requires.egress.length > 0 && chosen.signature === null)
      warnings.push({
        code: "egress-unsigned",
        message:
          "the module requires egress (requires.egress.http), and nothing checks who signed it",
      });
  }
}
