import type { CompositeResource } from "../admission/index.js";
import type { Group } from "../common/group.js";
import type { Logger, RequestScope } from "../common/ports.js";
import type { RequestTrace } from "./explain/explanation.js";
import type { AdmittedStep } from "./request/input-cache.js";
import type { ScannedRequest } from "./request/request.js";
import type { ResponseCache } from "./response-cache/response-cache.js";
import type { ShareTicket } from "./share-ticket.js";
import type { StepWarnings } from "./step-warnings.js";
import type { TenantCall } from "./tenants/throttle.js";

/** One request of an admitted step. */
export interface StepCall {
  readonly step: AdmittedStep;
  readonly request: ScannedRequest;
  readonly xr: CompositeResource;
  readonly group: Group;
  readonly scope: RequestScope;
  readonly logger: Logger;
  /** Set only if the request is being explained. */
  readonly trace: RequestTrace | undefined;
  readonly warnings: StepWarnings;
  /** Undefined unless the call belongs to a tenant. */
  readonly tenantCall: TenantCall | undefined;
  /** Null unless both the runtime and the step use the response cache. */
  readonly caching: {
    readonly cache: ResponseCache;
    readonly maxAgeMs: number;
  } | null;
  /** Undefined unless the request is large enough to count as request memory. */
  readonly share: ShareTicket | undefined;
}
