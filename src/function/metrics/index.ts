/**
 * The plain HTTP endpoints for Prometheus and the kubelet.
 *
 * Owns: all metric names, the exposition formats, and the limits for unauthenticated clients.
 * Never: sees a request, a module or a credential. Other code records through the `Metrics` port.
 */
export type { GrpcMetrics } from "./grpc-metrics.js";
export { startHealthServer } from "./health-server.js";
export { createMetrics } from "./metrics.js";
export { startMetricsServer } from "./metrics-server.js";
