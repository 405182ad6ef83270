/** The types that the request handler shares with its failure path. */
import type { RequestDemand } from "../common/demand.js";
import type {
  Clock,
  LogFields,
  Logger,
  Metrics,
  RequestedModule,
} from "../common/ports.js";
import type { Explainer } from "./explain/explainer.js";
import type { RequestTrace } from "./explain/explanation.js";
import type { ScannedRequest } from "./request/request.js";
import type { ResponseCache } from "./response-cache/response-cache.js";
import type { RunModuleOptions } from "./run-module.js";
import type { ShareTicket } from "./share-ticket.js";
import type { StepCall } from "./step-call.js";
import type { TenantCall, TenantThrottle } from "./tenants/throttle.js";

export interface RunFunctionOptions extends RunModuleOptions {
  /** By default every call runs its module. */
  readonly responseCache?: ResponseCache | null;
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

/** What the handler knows about a request so far. It sets the optional fields in this order. */
export interface RequestState {
  readonly startedAtMs: number;
  logger: Logger;
  logFields: () => LogFields;
  request?: ScannedRequest;
  trace?: RequestTrace;
  module?: RequestedModule;
  demand?: RequestDemand;
  tenantCall?: TenantCall | undefined;
  share?: ShareTicket;
  call?: StepCall;
}
