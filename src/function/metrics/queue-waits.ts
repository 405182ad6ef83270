import { type Metrics, SHARED_RESOURCES } from "../../common/ports.js";
import {
  type metricFactories,
  seriesByName,
  seriesOf,
} from "./metric-factories.js";

/** Adds the counter that names who made calls wait. A holder's series appears with its first wait. */
export function addQueueWaits(
  make: ReturnType<typeof metricFactories>,
): Metrics["waitedFor"] {
  const waits = make.counter({
    name: "function_wasm_queue_wait_seconds_total",
    help: "Time that calls waited for a shared resource, by the step or tenant that held most of it.",
    labels: ["resource", "holder"],
  });
  return seriesOf(SHARED_RESOURCES, (resource) =>
    seriesByName((holder) => waits({ resource, holder })),
  );
}
