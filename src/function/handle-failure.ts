import { escaped, WasmFunctionError } from "../common/errors.js";
import type { Logger, RequestScope } from "../common/ports.js";
import { isFixableByClaimAuthor } from "./claim-warning.js";
import type {
  CallOutcome,
  RequestState,
  RunFunctionOptions,
} from "./handler-types.js";
import { moduleOfRefusedInput } from "./request/requested-module.js";
import { type Fatal, fatalFrom } from "./response/fatal.js";
import { fatalResponse, withLeadingWarning } from "./response/response.js";

/** Reports a request that the runtime refused or that failed, and returns its fatal result. */
export async function handleFailure(
  caught: unknown,
  state: RequestState,
  caller: RequestScope,
  options: RunFunctionOptions,
): Promise<CallOutcome> {
  const { call, request, share, tenantCall } = state;
  tenantCall?.end(caught);
  // Throttling and a refused share cancel the call, so report their error instead of the resulting
  // cancellation error.
  const thrown = tenantCall?.throttled() ?? share?.refusal ?? caught;
  const fatal = fatalFrom(thrown);
  report(fatal, thrown, state, options);

  await tenantCall?.delayRefusal();
  if (caller.cancelled) return { kind: "cancelled" };
  if (request === undefined || fatal.code === "wire-malformed")
    return { kind: "malformed", message: fatal.message };

  const ttlNanos =
    fatal.permanence === "permanent"
      ? (call?.step.input.ttlNanos ?? options.ttlNanos)
      : 0n;
  let response = fatalResponse(request, fatal.message, ttlNanos);
  if (call && isFixableByClaimAuthor(fatal.code, call.step.input, call.xr))
    response = withLeadingWarning(response, fatal.message, "claim");
  return { kind: "response", bytes: response };
}

/** Updates the metrics, the log and the request's explanation. */
function report(
  fatal: Fatal,
  thrown: unknown,
  state: RequestState,
  { admission, clock, explainer, metrics, onFailure }: RunFunctionOptions,
): void {
  const elapsedMs = clock.monotonicMs() - state.startedAtMs;
  const module = state.module ?? moduleOfRefusedInput(state.request, admission);
  metrics.requestEnded(fatal.outcome, elapsedMs / 1000, module);
  const logger = state.tenantCall
    ? state.logger.child({ tenant: escaped(state.demand?.tenant ?? "", 63) })
    : state.logger;
  logFatal(fatal, thrown, Math.round(elapsedMs), logger);
  onFailure?.(thrown);
  if (state.trace)
    explainer?.report(
      state.trace.end({ ...fatal, reason: fatal.message }),
      state.logFields(),
    );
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
