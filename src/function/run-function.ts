import {
  AdmissionError,
  checkRuntimeAndConfig,
  isTenantStep,
  tenantNamespaceOf,
  textOf,
  type Admission,
  type CompositeResource,
  type Grants,
  type ModuleManifest,
} from "../admission/index.js";
import type { Egress } from "../egress/index.js";
import {
  egressDetail,
  egressNote,
  type Engine,
  type RunRequest,
} from "../engine/index.js";
import type { Loader, PullContext } from "../loader/index.js";
import { RequestDemand } from "../common/demand.js";
import { escaped, WasmFunctionError } from "../common/errors.js";
import type {
  Clock,
  Digest,
  LogFields,
  Logger,
  Metrics,
  RequestFailure,
  RequestScope,
  RunEgress,
} from "../common/ports.js";
import type { RecordedOutcome } from "./recording/format.js";
import { withLogFields } from "../common/request-scope.js";
import { isFixableByClaimAuthor } from "./claim-warning.js";
import { readComposite, reportsFailure } from "./composite.js";
import { findConfig, type StepConfig } from "./config.js";
import { readCredentials, withholdCredentials } from "./credentials.js";
import { FunctionError } from "./error.js";
import type { Explainer } from "./explain/explainer.js";
import { RequestTrace } from "./explain/explanation.js";
import { fatalFrom, type Fatal, withModuleName } from "./fatal.js";
import type { ResponseCache } from "./response-cache/response-cache.js";
import { enforceResponsePolicy } from "./response-policy/index.js";
import { createInputCache, type AdmittedStep } from "./input-cache.js";
import { type ChosenModule, prepareModule } from "./prepare-module.js";
import type { Recorder } from "./recording/recorder.js";
import {
  logTagOf,
  logXrOf,
  scanRequest,
  type ScannedRequest,
} from "./request.js";
import {
  containsSecrets,
  redactQuotedSecrets,
} from "./secrets/request-secrets.js";
import {
  fatalResponse,
  findFatalResult,
  finishResponse,
  skippedResponse,
  withLeadingWarning,
} from "./response.js";
import { rebuildResponse, restrictRequest } from "./restricted/index.js";
import type { TenantCall, TenantThrottle } from "./tenants/throttle.js";
import { createStepWarnings, type StepWarnings } from "./step-warnings.js";

export interface RunFunctionOptions {
  readonly admission: Admission;
  readonly loader: Pick<Loader, "resolve">;
  readonly engine: Pick<Engine, "load" | "run">;
  readonly egress: Pick<Egress, "open">;
  /** Null = requests are not recorded, which is the default. */
  readonly recorder: Recorder | null;
  /** By default every call runs its module. */
  readonly responseCache?: ResponseCache | null;
  /** Default: no throttling, as in CLI commands, where no call belongs to a tenant. */
  readonly throttle?: TenantThrottle;
  /** By default no request is explained. */
  readonly explainer?: Explainer;
  /** TTL of the runtime's own responses. Transient failures get 0 instead. */
  readonly ttlNanos: bigint;
  /** Minimum non-zero TTL of a module that `module.from` chose. Default: no minimum. */
  readonly minModuleTtlNanos?: bigint;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

export type CallOutcome =
  /** An encoded RunFunctionResponse. */
  | { readonly kind: "response"; readonly bytes: Uint8Array }
  /** The request is not a valid protobuf message. */
  | { readonly kind: "malformed"; readonly message: string }
  /** The caller cancelled the call, so no response is needed. */
  | { readonly kind: "cancelled" };

/** Handles one encoded RunFunctionRequest. Never rejects. */
export type RunFunction = (
  bytes: Uint8Array,
  scope: RequestScope,
) => Promise<CallOutcome>;

/**
 * Creates the request handler. A request passes through this function, {@link runStep} and
 * {@link runModule}, in that order.
 */
export function createRunFunction(options: RunFunctionOptions): RunFunction {
  const { admission, clock, explainer, metrics, throttle } = options;
  const readStep = createInputCache((input) => admission.readInput(input));
  const warnings = createStepWarnings(admission);
  return async (bytes, caller) => {
    const startedAtMs = clock.monotonicMs();
    let request: ScannedRequest | undefined;
    let call: StepCall | undefined;
    let trace: RequestTrace | undefined;
    let demand: RequestDemand | undefined;
    let tenantCall: TenantCall | undefined;
    let logFields = () => caller.logFields;
    let { logger } = options;
    try {
      request = scanRequest(bytes);
      const xr = readComposite(request);
      logFields = requestFields(request, xr);
      if (explainer?.shouldExplain(request, xr))
        trace = new RequestTrace(clock);
      logger = logger.child(logFields);
      const step = readStep(request);
      trace?.admitted(step.input);
      const tenant =
        throttle && step.input.module.kind === "from"
          ? tenantNamespaceOf(xr)
          : null;
      demand = new RequestDemand(tenant);
      if (tenant !== null)
        tenantCall = throttle?.enter(tenant, caller, (message) =>
          reportsFailure(xr, message),
        );
      const scope = withLogFields(
        tenantCall?.scope ?? caller,
        logFields,
        trace,
        demand,
      );
      call = { step, request, xr, scope, logger, trace, warnings, tenantCall };
      const { outcome, reason, bytes: response } = await runStep(call, options);
      tenantCall?.end();
      metrics.requestEnded(outcome);
      if (trace)
        explainer?.report(
          trace.end({ outcome, code: null, reason }),
          logFields(),
        );
      return { kind: "response", bytes: response };
    } catch (caught) {
      tenantCall?.end(caught);
      // Throttling cancels the call, so report the throttling error instead of the resulting
      // cancellation error.
      const thrown = tenantCall?.throttled() ?? caught;
      if (tenantCall)
        logger = logger.child({ tenant: escaped(demand?.tenant ?? "", 63) });
      const fatal = fatalFrom(thrown);
      metrics.requestEnded(fatal.outcome);
      const elapsedMs = Math.round(clock.monotonicMs() - startedAtMs);
      logFatal(fatal, thrown, elapsedMs, logger);
      if (trace)
        explainer?.report(
          trace.end({ ...fatal, reason: fatal.message }),
          logFields(),
        );
      await tenantCall?.delayRefusal();
      if (caller.cancelled) return { kind: "cancelled" };
      if (request === undefined || fatal.code === "wire-malformed") {
        return { kind: "malformed", message: fatal.message };
      }
      const ttlNanos =
        fatal.permanence === "permanent"
          ? (call?.step.input.ttlNanos ?? options.ttlNanos)
          : 0n;
      let response = fatalResponse(request, fatal.message, ttlNanos);
      if (call && isFixableByClaimAuthor(fatal.code, call.step.input, call.xr))
        response = withLeadingWarning(response, fatal.message, "claim");
      return { kind: "response", bytes: response };
    } finally {
      demand?.end(clock.monotonicMs());
    }
  };
}

/**
 * The log fields of a request. Most requests log nothing, so the XR is read lazily for the first
 * line.
 */
function requestFields(
  request: ScannedRequest,
  xr: CompositeResource,
): () => LogFields {
  let fields: LogFields = {};
  // Released after the first read, so that a load that outlives a failed call does not retain the
  // request.
  let pending: [ScannedRequest, CompositeResource] | null = [request, xr];
  return () => {
    if (pending)
      fields = { tag: logTagOf(pending[0]), xr: describeXr(pending[1]) };
    pending = null;
    return fields;
  };
}

/** The XR's name for the log. Undefined if there is no XR or it is unreadable. */
function describeXr(xr: CompositeResource): string | undefined {
  try {
    const name = textOf(xr.field(["metadata", "name"]));
    return logXrOf(xr.kind, xr.namespace, name);
  } catch {
    // Safe to ignore: if the step needs these fields, the same error fails the request there.
    return undefined;
  }
}

/** One request of an admitted step. */
interface StepCall {
  readonly step: AdmittedStep;
  readonly request: ScannedRequest;
  readonly xr: CompositeResource;
  readonly scope: RequestScope;
  readonly logger: Logger;
  /** Set only if the request is being explained. */
  readonly trace: RequestTrace | undefined;
  readonly warnings: StepWarnings;
  /** Undefined unless the call belongs to a tenant. */
  readonly tenantCall: TenantCall | undefined;
}

/** A step's response, and its outcome for metrics. */
interface StepOutcome {
  readonly outcome: "ok" | "fatal" | "skipped";
  /** The message of the module's fatal result. */
  readonly reason: string | null;
  readonly bytes: Uint8Array;
}

async function runStep(
  call: StepCall,
  options: RunFunctionOptions,
): Promise<StepOutcome> {
  const { admission, ttlNanos } = options;
  const { step, request, xr, logger } = call;
  const { apiVersion, deprecated } = step.input;
  if (deprecated) logger.info({ apiVersion }, "deprecated Input apiVersion");
  const chosen = await admission.chooseSource(
    step.input,
    xr,
    logger,
    call.scope,
  );
  if (chosen.kind === "empty") {
    const bytes = skippedResponse(request, step.input.ttlNanos ?? ttlNanos);
    logger.info({ outcome: "skipped" }, "the step has no module to run");
    return { outcome: "skipped", reason: null, bytes };
  }
  await call.warnings.warnIfUnrestricted(call);
  return await runModule(chosen, call, options);
}

async function runModule(
  chosen: ChosenModule,
  call: StepCall,
  options: RunFunctionOptions,
): Promise<StepOutcome> {
  const { loader, engine, responseCache, ttlNanos } = options;
  const { step, request, scope, tenantCall, trace, xr } = call;
  const { profile } = step.input;
  const minTtlNanos = isTenantStep(step.input)
    ? (options.minModuleTtlNanos ?? 0n)
    : 0n;
  const config = findConfig(request, step.input);
  trace?.begin("resolve");
  const found = await loader.resolve(
    chosen.source,
    pullContext(chosen, call),
    scope,
  );
  trace?.setModule(found);
  const { module } = found;
  const { description } = module;
  const logger = call.logger.child({ digest: module.digest });
  let outcome: RecordedOutcome = "failed";
  try {
    const { env, grants, lease, warnings } = await prepareModule(
      found,
      {
        chosen,
        xr,
        request,
        scope,
        logger: call.logger,
        onManifest: (manifest) => trace?.setManifest(manifest),
        checkCompatibility: (manifest) =>
          checkCompatibility(manifest, description, step, config),
        onGranted: (granted) =>
          call.warnings.warnIfCredentialsWithheld(
            call,
            chosen.source,
            granted,
            description,
          ),
        onLoad: () => trace?.begin("load"),
      },
      options,
    );
    const forwarded = () =>
      config.injectInto(withholdCredentials(request, grants.carried));
    const openResponsePolicy = () =>
      options.admission.responsePolicy(
        {
          module: description,
          compositionPolicy: chosen.policy,
          input: step.input,
          xr,
        },
        call.logger,
        scope,
      );
    let egressFailures: readonly RequestFailure[] = [];
    try {
      trace?.begin("run");
      const sent = forwarded();
      const visible = profile
        ? await restrictRequest(
            sent === request.bytes ? request : scanRequest(sent),
            openResponsePolicy(),
            trace && ((path) => trace.addHidden(path)),
          )
        : sent;
      const hasSecrets = () =>
        grants.carried.size > 0 || containsSecrets(visible);
      const runRequest: RunRequest = {
        bytes: visible,
        limits: step.input.limits,
        env,
        egress: openEgress(grants, module.digest, logger, options),
        privateTmp: grants.privateTmp,
        hasSecrets,
        onEgressFailures: (failures) => (egressFailures = failures),
        source: chosen.source,
        progress: tenantCall,
        stepKey: step.key,
        logger,
      };
      tenantCall?.enqueue(module.digest);
      const caching = step.input.responseCache;
      const returned = await (caching && responseCache
        ? responseCache.run(lease, runRequest, scope, {
            maxAgeMs: caching.maxAgeMs,
            grants,
            xr: describeXr(xr) ?? "",
            tag: request.tag,
            onOutcome: (used) => trace?.setResponseCacheOutcome(used),
          })
        : engine.run(lease, runRequest, scope));
      trace?.begin("answer");
      const response = profile
        ? rebuildResponse(returned, {
            request,
            visible,
            profile,
            module: description,
          })
        : returned;
      const bytes = finishResponse(
        response,
        { request, ttlNanos, minTtlNanos, stepTtlNanos: step.input.ttlNanos },
        description,
        found.warning === null ? warnings : [...warnings, found.warning.text],
      );
      const reason = findFatalResult(response);
      outcome = reason === null ? "ok" : "fatal";
      const responsePolicy = openResponsePolicy();
      if (responsePolicy !== null)
        await enforceResponsePolicy(
          {
            bytes: response,
            isFatal: reason !== null,
            request,
            module: description,
          },
          responsePolicy,
        );
      found.warning?.markReported();
      if (reason === null) return { outcome, reason, bytes };
      const fatal = { reason, description, egressFailures, hasSecrets };
      return {
        outcome,
        reason,
        bytes: reportFatalResult(bytes, fatal, call, logger),
      };
    } catch (thrown) {
      // Refusals of a response quote names that the module chose, which may contain secrets. The
      // engine redacts its own errors.
      if (thrown instanceof AdmissionError || thrown instanceof FunctionError)
        thrown.message = redactQuotedSecrets(thrown.message, forwarded());
      throw thrown;
    } finally {
      lease.release();
    }
  } catch (thrown) {
    throw withModuleName(thrown, description);
  } finally {
    options.recorder?.record({
      source: chosen.source,
      digest: module.digest,
      imageDigest: found.imageDigest,
      outcome,
      step,
      request,
      bytes: () => config.injectInto(request.bytes),
    });
  }
}

/** A fatal result that a module returned in its response. */
interface FatalResult {
  readonly reason: string;
  readonly description: string;
  readonly egressFailures: readonly RequestFailure[];
  readonly hasSecrets: () => boolean;
}

/** Logs a module's own fatal result, and returns its response with the runtime's warnings about it. */
function reportFatalResult(
  response: Uint8Array,
  { reason, description, egressFailures, hasSecrets }: FatalResult,
  { step, xr }: StepCall,
  logger: Logger,
): Uint8Array {
  const detail = egressDetail(egressFailures, reason);
  logger.warn(
    { module: description, reason, ...(detail !== undefined && { detail }) },
    "the module returned a fatal result",
  );
  const isForClaim = isFixableByClaimAuthor(null, step.input, xr);
  if (!isForClaim && detail === undefined) return response;
  const isSensitive = hasSecrets();
  // The claim's author may not be allowed to read the composite resource, or the request's secrets.
  const shown = isForClaim && isSensitive ? "" : reason;
  const note = egressNote(egressFailures, shown, isSensitive);
  let warning = `module ${description} returned a fatal result`;
  if (isForClaim)
    warning += isSensitive
      ? "; its message is on the composite resource"
      : `: ${reason}`;
  else if (note === null) return response;
  if (note !== null) warning += `; ${note}`;
  return withLeadingWarning(
    response,
    warning,
    isForClaim ? "claim" : "composite",
  );
}

/** Opens HTTP egress for a run, limited to the hosts that its module was granted. */
function openEgress(
  { egress }: Grants,
  digest: Digest,
  logger: Logger,
  options: RunFunctionOptions,
): RunEgress | null {
  if (egress === null) return null;
  return options.egress.open({ ...egress, digest, logger });
}

/** The pull credential, redirect policy and signature requirement for pulling the module. */
function pullContext(
  { redirectPolicy, signature, source }: ChosenModule,
  { request }: StepCall,
): PullContext {
  const name = source.type === "OCI" ? source.credentials : null;
  const data =
    name === null ? undefined : readCredentials(request, [name]).get(name);
  // Copy the data, so that a download that outlives the call does not retain the whole request.
  const copy =
    data &&
    new Map(Array.from(data, ([key, value]) => [key, Buffer.from(value)]));
  return {
    credentialOf: (requested) => (requested === name ? (copy ?? null) : null),
    redirectPolicy,
    signature,
  };
}

/**
 * Validates the runtime version and the step's config against the module manifest. Returns
 * warnings.
 */
function checkCompatibility(
  manifest: ModuleManifest,
  description: string,
  { input, compatibleManifests }: AdmittedStep,
  config: StepConfig,
): readonly string[] {
  const check = () =>
    checkRuntimeAndConfig(manifest, description, () => config.read());
  // With `configFrom`, each XR has its own configuration, so the result cannot be cached per step.
  if (input.configFrom !== null) return check();
  const known = compatibleManifests.get(manifest);
  if (known !== undefined) return known;
  const warnings = check();
  compatibleManifests.set(manifest, warnings);
  return warnings;
}

function logFatal(
  { code, message, outcome }: Fatal,
  thrown: unknown,
  elapsedMs: number,
  logger: Logger,
): void {
  if (code === "internal") {
    logger.error({ elapsedMs, code, err: thrown }, "internal error");
    return;
  }
  const detail =
    thrown instanceof WasmFunctionError ? thrown.detail : undefined;
  logger.warn(
    { elapsedMs, code, reason: message, detail },
    outcome === "refused" ? "request refused" : "request failed",
  );
}
