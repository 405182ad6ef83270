import {
  tenantNamespaceOf,
  type CompositeResource,
} from "../admission/index.js";
import { RequestDemand } from "../common/demand.js";
import { type Group, stepGroup, tenantGroup } from "../common/group.js";
import type { LogFields, RequestScope } from "../common/ports.js";
import { withLogFields } from "../common/request-scope.js";
import {
  describeXr,
  kindOrEmpty,
  readComposite,
  reportsFailure,
} from "./request/composite.js";
import { RequestTrace } from "./explain/explanation.js";
import { handleFailure } from "./handle-failure.js";
import type {
  CallOutcome,
  RequestState,
  RunFunctionOptions,
} from "./handler-types.js";
import { type AdmittedStep, createInputCache } from "./request/input-cache.js";
import {
  logTagOf,
  scanRequest,
  type ScannedRequest,
} from "./request/request.js";
import { requestedModule } from "./request/requested-module.js";
import { skippedResponse } from "./response/response.js";
import { runModule, type StepOutcome } from "./run-module.js";
import type { StepCall } from "./step-call.js";
import { SMALL_MESSAGE_BYTES } from "./server/request-memory.js";
import { ShareTicket } from "./share-ticket.js";
import { createStepWarnings } from "./step-warnings.js";

export type { CallOutcome, RunFunctionOptions };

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
  let startedCalls = 0;
  return async (bytes, caller) => {
    const state: RequestState = {
      startedAtMs: clock.monotonicMs(),
      logger: options.logger,
      logFields: () => caller.logFields,
    };
    let callNumber: number | undefined;
    try {
      const request = scanRequest(bytes);
      state.request = request;
      const xr = readComposite(request);
      state.logFields = requestFields(request, xr);
      state.logger = state.logger.child(state.logFields);
      // If the process dies, the log shows which calls were open. A retry has the same tag and XR, so
      // only the number pairs this line with `call ended`.
      callNumber = ++startedCalls;
      state.logger.debug({ call: callNumber }, "call started");
      if (explainer?.shouldExplain(request, xr))
        state.trace = new RequestTrace(clock);

      const step = readStep(request);
      state.module = requestedModule(step.input.module);
      state.trace?.admitted(step.input);
      const tenant =
        throttle && state.module.isTenant ? tenantNamespaceOf(xr) : null;
      state.demand = new RequestDemand(tenant);
      if (tenant !== null)
        state.tenantCall = throttle?.enter(tenant, caller, (message) =>
          reportsFailure(xr, message),
        );

      const { demand, logFields, logger, tenantCall, trace } = state;
      const group = groupOf(step, request, xr);
      const cache = options.responseCache;
      const settings = step.input.responseCache;
      const caching = cache && settings ? { cache, ...settings } : null;
      let scope = tenantCall?.scope ?? caller;
      if (requestShare && bytes.length > SMALL_MESSAGE_BYTES) {
        const usesCache = caching !== null;
        const large = { group, bytes: bytes.length, usesCache };
        state.share = new ShareTicket(requestShare, large, scope);
        scope = state.share.scope;
        // With the response cache, the call waits only after its lookup has missed.
        if (!usesCache) {
          tenantCall?.waitsForShare();
          await state.share.wait();
          tenantCall?.reload();
        }
      }
      state.call = {
        step,
        request,
        xr,
        group,
        scope: withLogFields(scope, logFields, trace, demand),
        logger,
        trace,
        warnings,
        tenantCall,
        caching,
        share: state.share,
      };
      const {
        outcome,
        reason,
        bytes: response,
      } = await runStep(state.call, state, options);

      tenantCall?.end();
      const seconds = (clock.monotonicMs() - state.startedAtMs) / 1000;
      metrics.requestEnded(outcome, seconds, state.module);
      if (trace)
        explainer?.report(
          trace.end({ outcome, code: null, reason }),
          logFields(),
        );
      const growth = response.length - bytes.length;
      const onSent = requestShare?.chargeResponse(group, growth);
      return { kind: "response", bytes: response, onSent };
    } catch (thrown) {
      return await handleFailure(thrown, state, caller, options);
    } finally {
      if (callNumber !== undefined)
        state.logger.debug({ call: callNumber }, "call ended");
      state.share?.end();
      state.demand?.end(clock.monotonicMs());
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
  state: RequestState,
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
  if (step.input.module.kind === "from")
    state.module = { source: chosen.source, isTenant: true };
  await call.warnings.warnIfUnrestricted(call);
  return await runModule(chosen, call, options);
}
