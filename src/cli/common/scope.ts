import type { RequestScope } from "../../common/ports.js";
import { createRequestScope } from "../../common/request-scope.js";

/** A command's work has no deadline, and is never cancelled. */
export function unboundedScope(): RequestScope {
  return createRequestScope({ deadlineAtMs: Infinity });
}
