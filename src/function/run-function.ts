import {
  tenantNamespaceOf,
  type CompositeResource,
} from "../admission/index.js";
import { RequestDemand } from "../common/demand.js";
import { escaped, WasmFunctionError } from "../common/errors.js";
import { type Group, stepGroup, tenantGroup } from "../common/group.js";
import type {
  Clock,
  LogFields,
  Logger,
  Metrics,
  RequestScope,
} from "../common/ports.js";
import { withLogFields } from "../common/request-scope.js";
import { isFixableByClaimAuthor } from "./claim-warning.js";
import {
  describeXr,
  kindOrEmpty,
  readComposite,
  reportsFailure,
} from "./request/composite.js";
import type { Explainer } from "./explain/explainer.js";
import { RequestTrace } from "./explain/explanation.js";
import { fatalFrom, type Fatal } from "./response/fatal.js";
import { type AdmittedStep, createInputCache } from "./request/input-cache.js";
import {
  logTagOf,
  scanRequest,
  type ScannedRequest,
} from "./request/request.js";
import {
  fatalResponse,
  skippedResponse,
  withLeadingWarning,
} from "./response/response.js";
import {
  runModule,
  type RunModuleOptions,
  type StepCall,
  type StepOutcome,
} from "./run-module.js";
import { SMALL_MESSAGE_BYTES } from "./server/request-memory.js";
import type { TenantCall, TenantThrottle } from "./tenants/throttle.js";
import { createStepWarnings } from "./step-warnings.js";

export interface RunFunctionOptions extends RunModuleOptions {
  /** Default: no throttling, as in CLI commands, where no call belongs to a tenant. */
  readonly throttle?: TenantThrottle;
  /** By default no request is explained. */
  readonly explainer?: Explainer;
  /** Receives the error of each request that the runtime refuses or fails. Must not throw. */
  readonly onFailure?: (thrown: unknown) => void;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

export type CallOutcome =
  | {
      readonly kind: "response";
      /** An encoded RunFunctionResponse. */
      readonly bytes: Uint8Array;
      /** Releases the response's request memory. */
      readonly onSent?: (() => void) | undefined;
    }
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
  const { admission, clock, explainer, metrics, requestShare, throttle } =
    options;
  const readStep = createInputCache((input) => admission.readInput(input));
  const warnings = createStepWarnings(admission);
  return async (bytes, caller) => {
    const startedAtMs = clock.monotonicMs();
    let request: ScannedRequest | undefined;
    let call: StepCall | undefined;
    let trace: RequestTrace | undefined;
    let demand: RequestDemand | undefined;
    let tenantCall: TenantCall | undefined;
    let leaveShare: (() => void) | undefined;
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
      const group = groupOf(step, request, xr);
      if (bytes.length > SMALL_MESSAGE_BYTES)
        leaveShare = await requestShare?.enter(group, bytes.length, scope);
      call = {
        step,
        request,
        xr,
        group,
        scope,
        logger,
        trace,
        warnings,
        tenantCall,
      };
      const { outcome, reason, bytes: response } = await runStep(call, options);
      tenantCall?.end();
      metrics.requestEnded(outcome);
      if (trace)
        explainer?.report(
          trace.end({ outcome, code: null, reason }),
          logFields(),
        );
      const growth = response.length - bytes.length;
      const onSent = requestShare?.chargeResponse(group, growth);
      return { kind: "response", bytes: response, onSent };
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
      options.onFailure?.(thrown);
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
      leaveShare?.();
      demand?.end(clock.monotonicMs());
    }
  };
}

function groupOf(
  { input: { module } }: AdmittedStep,
  { input }: ScannedRequest,
  xr: CompositeResource,
): Group {
  if (module.kind === "from") return tenantGroup(tenantNamespaceOf(xr));
  const inputBytes = input.reduce(
    (sum, { end, start }) => sum + end - start,
    0,
  );
  return stepGroup(module.source, kindOrEmpty(xr), inputBytes);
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
