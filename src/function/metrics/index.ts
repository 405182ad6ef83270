/**
 * The pages for Prometheus and the kubelet, over plain HTTP.
 *
 * Owns: the names of all metrics, the formats they are written in, and the bounds for strangers.
 * Never: knows a request, a module or a credential.
 * Who decides instead: whoever has something to count does so through the port `Metrics`.
 */
export type { GrpcMetrics } from "./grpc-metrics.js";
export { startHealthServer } from "./health-server.js";
export { createMetrics } from "./metrics.js";
export { startMetricsServer } from "./metrics-server.js";
