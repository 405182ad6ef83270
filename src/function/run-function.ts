import {
  AdmissionError,
  checkSuitability,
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
import { concernsClaim } from "./claim-warning.js";
import { readComposite } from "./composite.js";
import { findConfig, type StepConfig } from "./config.js";
import { readCredentials, withholdCredentials } from "./credentials.js";
import { FunctionError } from "./error.js";
import type { Explainer } from "./explain/explainer.js";
import { Trail } from "./explain/explanation.js";
import { fatalFrom, type Fatal, namingModule } from "./fatal.js";
import type { ResponseCache } from "./response-cache/response-cache.js";
import { holdToFence } from "./response-policy/index.js";
import { createInputCache, type AdmittedStep } from "./input-cache.js";
import { type ChosenModule, prepareModule } from "./prepare-module.js";
import type { Recorder } from "./recording/recorder.js";
import {
  logTagOf,
  logXrOf,
  scanRequest,
  type ScannedRequest,
} from "./request.js";
import { containsSecrets, redactQuotedSecrets } from "./request-secrets.js";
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

/** What the pipeline works with. */
export interface RunFunctionOptions {
  readonly admission: Admission;
  readonly loader: Pick<Loader, "resolve">;
  readonly engine: Pick<Engine, "load" | "run">;
  readonly egress: Pick<Egress, "open">;
  /** Null = no request is recorded, which is the default. */
  readonly recorder: Recorder | null;
  /** By default every call runs its module. */
  readonly responseCache?: ResponseCache | null;
  /** By default there are no tenants: every call is the platform's, as in a command. */
  readonly throttle?: TenantThrottle;
  /** By default no request is explained. */
  readonly explainer?: Explainer;
  /** TTL of the host's own responses; those of transient failures have none. */
  readonly ttlNanos: bigint;
  /** Minimum non-zero TTL of a module that `module.from` chose. Default: no minimum. */
  readonly minModuleTtlNanos?: bigint;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** How a call ends. */
export type CallOutcome =
  /** RunFunctionResponse bytes. */
  | { readonly kind: "response"; readonly bytes: Uint8Array }
  /** The request is no protobuf message. */
  | { readonly kind: "malformed"; readonly message: string }
  /** The caller has gone; nobody reads a response. */
  | { readonly kind: "cancelled" };

/** Takes the bytes of a RunFunctionRequest to the outcome of the call. Never rejects. */
export type RunFunction = (
  bytes: Uint8Array,
  scope: RequestScope,
) => Promise<CallOutcome>;

/**
 * The way of a request, from its bytes to those of the response: this function, {@link runStep} and
 * {@link runModule}, in this order.
 */
export function createRunFunction(options: RunFunctionOptions): RunFunction {
  const { admission, clock, explainer, metrics, throttle } = options;
  const readStep = createInputCache((input) => admission.readInput(input));
  const warnings = createStepWarnings(admission);
  return async (bytes, caller) => {
    const startedAtMs = clock.monotonicMs();
    let request: ScannedRequest | undefined;
    let call: StepCall | undefined;
    let trail: Trail | undefined;
    let demand: RequestDemand | undefined;
    let tenantCall: TenantCall | undefined;
    let logFields = () => caller.logFields;
    let { logger } = options;
    try {
      request = scanRequest(bytes);
      const xr = readComposite(request);
      logFields = requestFields(request, xr);
      if (explainer?.wants(request, xr)) trail = new Trail(clock);
      logger = logger.child(logFields);
      const step = readStep(request);
      trail?.admitted(step.input);
      const tenant =
        throttle && step.input.module.kind === "from"
          ? tenantNamespaceOf(xr)
          : null;
      demand = new RequestDemand(tenant);
      if (tenant !== null) tenantCall = throttle?.enter(tenant, caller);
      const scope = withLogFields(
        tenantCall?.scope ?? caller,
        logFields,
        trail,
        demand,
      );
      call = { step, request, xr, scope, logger, trail, warnings, tenantCall };
      const { outcome, reason, bytes: response } = await runStep(call, options);
      tenantCall?.end();
      metrics.requestEnded(outcome);
      if (trail)
        explainer?.tell(
          trail.end({ outcome, code: null, reason }),
          logFields(),
        );
      return { kind: "response", bytes: response };
    } catch (caught) {
      tenantCall?.end(caught);
      // Throttling cancels the wait, so the error it threw is only a cancellation.
      const thrown = tenantCall?.throttled() ?? caught;
      if (tenantCall)
        logger = logger.child({ tenant: escaped(demand?.tenant ?? "", 63) });
      const fatal = fatalFrom(thrown);
      metrics.requestEnded(fatal.outcome);
      const elapsedMs = Math.round(clock.monotonicMs() - startedAtMs);
      logFatal(fatal, thrown, elapsedMs, logger);
      if (trail)
        explainer?.tell(
          trail.end({ ...fatal, reason: fatal.message }),
          logFields(),
        );
      if (caller.cancelled) return { kind: "cancelled" };
      if (request === undefined || fatal.code === "wire-malformed") {
        return { kind: "malformed", message: fatal.message };
      }
      const ttlNanos =
        fatal.permanence === "permanent"
          ? (call?.step.input.ttlNanos ?? options.ttlNanos)
          : 0n;
      let response = fatalResponse(request, fatal.message, ttlNanos);
      if (call && concernsClaim(fatal.code, call.step.input, call.xr))
        response = withLeadingWarning(response, fatal.message, "claim");
      return { kind: "response", bytes: response };
    } finally {
      demand?.end(clock.monotonicMs());
    }
  };
}

/** What every line of a request says. Most have none, so the composite resource is read for the first. */
function requestFields(
  request: ScannedRequest,
  xr: CompositeResource,
): () => LogFields {
  let fields: LogFields = {};
  // Dropped once it is read: a load that outlives a failed call keeps this function, but not the request.
  let unread: [ScannedRequest, CompositeResource] | null = [request, xr];
  return () => {
    if (unread)
      fields = { tag: logTagOf(unread[0]), xr: describeXr(unread[1]) };
    unread = null;
    return fields;
  };
}

/** undefined for what cannot be read, too. */
function describeXr(xr: CompositeResource): string | undefined {
  try {
    const name = textOf(xr.field(["metadata", "name"]));
    return logXrOf(xr.kind, xr.namespace, name);
  } catch {
    // Where that matters, the request is refused for it.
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
  /** Of a request that is to be explained. */
  readonly trail: Trail | undefined;
  readonly warnings: StepWarnings;
  /** Undefined for the platform's calls. */
  readonly tenantCall: TenantCall | undefined;
}

/** What a step returns, and how it is counted. */
interface StepOutcome {
  readonly outcome: "ok" | "fatal" | "skipped";
  /** What the module's fatal result says. */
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
  await call.warnings.unrestricted(call);
  return await runModule(chosen, call, options);
}

async function runModule(
  chosen: ChosenModule,
  call: StepCall,
  options: RunFunctionOptions,
): Promise<StepOutcome> {
  const { loader, engine, responseCache, ttlNanos } = options;
  const { step, request, scope, tenantCall, trail, xr } = call;
  const { profile } = step.input;
  const minTtlNanos = isTenantStep(step.input)
    ? (options.minModuleTtlNanos ?? 0n)
    : 0n;
  const config = findConfig(request, step.input);
  trail?.begin("resolve");
  const found = await loader.resolve(
    chosen.source,
    pullContext(chosen, call),
    scope,
  );
  trail?.found(found);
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
        onManifest: (manifest) => trail?.read(manifest),
        checkCompatibility: (manifest) =>
          suitModule(manifest, description, step, config),
        onGranted: (granted) =>
          call.warnings.withheldCredentials(
            call,
            chosen.source,
            granted,
            description,
          ),
        onLoad: () => trail?.begin("load"),
      },
      options,
    );
    const forwarded = () =>
      config.placeIn(withholdCredentials(request, grants.carried));
    const openFence = () =>
      options.admission.fenceAnswer(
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
      trail?.begin("run");
      const sent = forwarded();
      const visible = profile
        ? await restrictRequest(
            sent === request.bytes ? request : scanRequest(sent),
            openFence(),
            trail && ((path) => trail.hid(path)),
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
            onOutcome: (used) => trail?.usedResponseCache(used),
          })
        : engine.run(lease, runRequest, scope));
      trail?.begin("answer");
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
      const fence = openFence();
      if (fence !== null)
        await holdToFence(
          {
            bytes: response,
            isFatal: reason !== null,
            request,
            module: description,
          },
          fence,
        );
      found.warning?.said();
      if (reason === null) return { outcome, reason, bytes };
      const fatal = { reason, description, egressFailures, hasSecrets };
      return {
        outcome,
        reason,
        bytes: reportFatalResult(bytes, fatal, call, logger),
      };
    } catch (thrown) {
      // Refusals of a response quote names that the module chose. The engine withholds its own text.
      if (thrown instanceof AdmissionError || thrown instanceof FunctionError)
        thrown.message = redactQuotedSecrets(thrown.message, forwarded());
      throw thrown;
    } finally {
      lease.release();
    }
  } catch (thrown) {
    throw namingModule(thrown, description);
  } finally {
    options.recorder?.record({
      source: chosen.source,
      digest: module.digest,
      imageDigest: found.imageDigest,
      outcome,
      step,
      request,
      bytes: () => config.placeIn(request.bytes),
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
  const isForClaim = concernsClaim(null, step.input, xr);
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

/** A run's way to the servers that its module was granted. */
function openEgress(
  { egress }: Grants,
  digest: Digest,
  logger: Logger,
  options: RunFunctionOptions,
): RunEgress | null {
  if (egress === null) return null;
  return options.egress.open({ ...egress, digest, logger });
}

/** What the request has for pulling its module, and where it may be led to. */
function pullContext(
  { redirectFence, signature, source }: ChosenModule,
  { request }: StepCall,
): PullContext {
  const name = source.type === "OCI" ? source.credentials : null;
  const data =
    name === null ? undefined : readCredentials(request, [name]).get(name);
  // A copy, so that a download that outlives the call does not keep the whole request.
  const copy =
    data &&
    new Map(Array.from(data, ([key, value]) => [key, Buffer.from(value)]));
  return {
    credentialOf: (asked) => (asked === name ? (copy ?? null) : null),
    redirectFence,
    signature,
  };
}

/** Holds the runtime and the step to what the module needs; returns what is said all the same. */
function suitModule(
  manifest: ModuleManifest,
  description: string,
  { input, suits }: AdmittedStep,
  config: StepConfig,
): readonly string[] {
  const check = () =>
    checkSuitability(manifest, description, () => config.read());
  // A step is one for many composite resources, and each has a configuration of its own.
  if (input.configFrom !== null) return check();
  const known = suits.get(manifest);
  if (known !== undefined) return known;
  const remarks = check();
  suits.set(manifest, remarks);
  return remarks;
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
