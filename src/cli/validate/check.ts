import { create, toBinary } from "@bufbuild/protobuf";

import {
  type Admission,
  AdmissionError,
  type AdmittedInput,
  type ChosenSource,
  type CompositeResource,
  type InputCeilings,
  type JsonObject,
  type JsonValue,
  NO_GRANTS,
  requireConfig,
} from "../../admission/index.js";
import { escaped } from "../../common/errors.js";
import {
  readConfig,
  readInput,
  scanRequest,
  type ScannedRequest,
} from "../../function/index.js";
import { RunFunctionRequestSchema } from "../../gen/run_function_pb.js";
import type { Logger, ModuleSource } from "../../common/ports.js";
import { leftOutOfSettings, pathsText } from "../files/recorded-requests.js";
import type { Findings, ModuleFinding, Verdict } from "./finding.js";
import { mistakesFrom, thrownBy } from "./mistakes.js";
import { compositeOf, credentialsOf } from "./recorded.js";
import { resolveModule, type ResolveParts } from "./resolve.js";
import type { CompositeType, Subject } from "../files/steps.js";
import {
  inputWarnings,
  policyWarnings,
  pullWarnings,
  withheldWarnings,
} from "./warning.js";

/** What Inputs are judged with. */
export interface CheckParts {
  readonly admission: Admission;
  readonly ceilings: InputCeilings;
  /** The observed composite resource; null = unknown. */
  readonly xr: ObservedXr | null;
  /** Stands for the composite resource where it is unknown, or where there is none. */
  readonly unknownXr: CompositeResource;
  /** null = modules are not looked at. */
  readonly resolve: ResolveParts | null;
  readonly logger: Logger;
  /** What --signed-manifests=enforce would refuse, since it was last asked. */
  readonly takeAudited: () => readonly AdmissionError[];
}

/** A composite resource and what it is. */
export interface ObservedXr {
  readonly type: CompositeType;
  readonly resource: CompositeResource;
}

/**
 * Judges one Input with the server's code, in the order of the server.
 * @throws what keeps it from being judged and is not about it, such as a registry without an answer or
 * a sandbox that does not start
 */
export async function checkSubject(
  subject: Subject,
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
  const lacked = leftOutOfSettings(subject.recorded?.leftOut ?? []);
  if (lacked.length > 0)
    findings.warnings.push({
      code: "left-out",
      message: `checked without ${pathsText(lacked)}, which was left out of the recording`,
    });
  try {
    await admit(subject, findings, parts);
    const audited = parts.takeAudited();
    findings.warnings.push(
      ...audited.map(({ message }) => ({
        code: "not-enforced" as const,
        message: `--signed-manifests=enforce would refuse it: ${message}`,
      })),
    );
    return { subject, mistakes: [], ...findings };
  } catch (thrown) {
    // They belong to this step, not the next one.
    parts.takeAudited();
    return { subject, mistakes: mistakesFrom(thrown), ...findings };
  }
}

/** @throws what the server would refuse it with; AggregateError of that and what else is wrong */
async function admit(
  subject: Subject,
  findings: Findings,
  parts: CheckParts,
): Promise<void> {
  const { admission, ceilings, resolve } = parts;
  const request = scanRequest(requestBytes(subject));
  const input = await readWholeInput(readInput(request), admission);
  findings.limits = input.limits;
  findings.profile = input.profile ? "restricted" : null;
  findings.compositionPolicy = input.compositionPolicy !== null;
  findings.warnings.push(...inputWarnings(subject, input, ceilings));
  const { module } = input;
  if (module.kind === "from") findings.from = module.pathText;

  const xr = fittingXr(subject, findings, parts);
  let chosen: Choice;
  try {
    const remarks = await admission.remarks(input);
    const unrestricted = await admission.unrestricted(input);
    findings.warnings.push(...policyWarnings(remarks, unrestricted, input));
    chosen = await choose(input, xr, parts);
  } catch (thrown) {
    // The configuration has to be there, whatever module it is for.
    const others = thrownBy(() => findConfig(input, request, xr));
    throw new AggregateError([thrown, ...others], "", { cause: thrown });
  }
  if (chosen.kind === "empty") return;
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
  findings.warnings.push(...pullWarnings(subject, source, field));
  const credentials = credentialsOf(subject);
  if (resolve === null) {
    if (!mayHaveManifest(source))
      findings.warnings.push(
        ...withheldWarnings(credentials, source, NO_GRANTS),
      );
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
      recorded: subject.recorded
        ? {
            ...subject.recorded,
            request: { ...subject.recorded.request, input: subject.input },
          }
        : null,
    },
    findings,
    resolve,
  );
}

/** @throws AggregateError of all that is wrong with it */
async function readWholeInput(
  input: JsonObject,
  admission: Admission,
): Promise<AdmittedInput> {
  try {
    return admission.readInput(input);
  } catch (thrown) {
    if (!(thrown instanceof AdmissionError)) throw thrown;
    const mistakes = await admission.mistakes(input);
    throw new AggregateError(mistakes, "", { cause: thrown });
  }
}

/** What Crossplane would send, as far as it is known. The Secrets' data is not. */
function requestBytes(subject: Subject): Uint8Array {
  const { input } = subject;
  const source = { case: "credentialData", value: {} } as const;
  const credentials = [...(credentialsOf(subject) ?? [])].map(
    (name) => [name, { source }] as const,
  );
  const request = create(RunFunctionRequestSchema, {
    ...(input !== null && { input }),
    credentials: Object.fromEntries(credentials),
  });
  return toBinary(RunFunctionRequestSchema, request);
}

/** The XR, unless it is of another kind than the Composition is for; null = unknown. */
function fittingXr(
  { recorded, step }: Subject,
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
    message: `checked as without --xr, which is ${got}: the Composition is for ${want}`,
  });
  return null;
}

function typeText({ apiVersion, kind }: CompositeType): string {
  return escaped(`${apiVersion} ${kind}`.trim(), 400);
}

/**
 * Reads the step's configuration, wherever it is.
 * @returns null = the composite resource has it, which is unknown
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

/** Without a composite resource, everything about its choice but the choice itself is judged. */
async function choose(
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

/** An artifact in a registry may bring one; elsewhere the source names it. */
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

/** Without the query of a URL, which may be a secret. */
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
