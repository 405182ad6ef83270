import { type Metrics, SHARED_RESOURCES } from "../../common/ports.js";
import { type metricFactories, seriesOf } from "./metric-factories.js";

/** Bounds label cardinality, because there can be any number of tenants and modules. */
const MAX_HOLDERS = 100;

/** Adds the counter that names who made calls wait. A holder's series appears with its first wait. */
export function addQueueWaits(
  make: ReturnType<typeof metricFactories>,
): Metrics["waitedFor"] {
  const waits = make.counter({
    name: "function_wasm_queue_wait_seconds_total",
    help: "Time that calls waited for a shared resource, by the step or tenant that held most of it.",
    labels: ["resource", "holder"],
  });
  return seriesOf(SHARED_RESOURCES, (resource) => {
    const others = waits({ resource, holder: "other" });
    const byHolder = new Map<string, (seconds: number) => void>();
    return (holder: string, seconds: number) => {
      if (!byHolder.has(holder) && byHolder.size < MAX_HOLDERS)
        byHolder.set(holder, waits({ resource, holder }));
      (byHolder.get(holder) ?? others)(seconds);
    };
  });
}
