import { isTenantName } from "../../common/group.js";
import {
  type Clock,
  type Metrics,
  SHARED_RESOURCES,
} from "../../common/ports.js";
import { type metricFactories, seriesOf } from "./metric-factories.js";
import { seriesByName } from "./series-by-name.js";

/** Adds the counter that names who made calls wait. A holder's series appears with its first wait. */
export function addQueueWaits(
  make: ReturnType<typeof metricFactories>,
  clock: Pick<Clock, "monotonicMs">,
): Metrics["waitedFor"] {
  const waits = make.counter({
    name: "function_wasm_queue_wait_seconds_total",
    help: "Time that calls waited for a shared resource, by the step or tenant that held most of it.",
    labels: ["resource", "holder"],
  });
  return seriesOf(SHARED_RESOURCES, (resource) => {
    const byName = seriesByName(
      (holder, removals) => waits({ resource, holder }, removals),
      clock,
    );
    return (holder: string, seconds: number) => {
      const count = byName(
        holder,
        isTenantName(holder) ? "tenant" : "platform",
      );
      count(seconds);
    };
  });
}
