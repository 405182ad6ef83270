import type { Clock } from "../common/ports.js";
import { WorkQueue } from "../util/work-queue.js";

const MAX_PER_TENANT = 2;
/** Once this many jobs are running, each tenant is limited to one. Slow jobs therefore never block another tenant. */
const MAX_BUSY = 16;

/** Creates a queue for jobs that wait for a tenant's server. The platform's jobs start immediately. */
export function createTenantQueue(clock: Clock): WorkQueue<null> {
  return new WorkQueue<null>(({ tenant }, running) => {
    if (tenant === null) return "start";
    const own = running.filter((other) => other.tenant === tenant).length;
    return own < (running.length < MAX_BUSY ? MAX_PER_TENANT : 1)
      ? "start"
      : "skip";
  }, clock);
}
