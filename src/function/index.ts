/**
 * The gRPC server that Crossplane calls, and the request lifecycle. Start reading at
 * run-function.ts.
 *
 * Owns: the wire contract, TLS, deadlines, the data that is forwarded to and from a module, and
 * error reporting to the caller.
 * Never: validates an Input (src/admission), resolves a module (src/loader) or runs one
 * (src/engine). run-function.ts calls those packages in that order.
 */
export { withheldNames } from "./request/credentials.js";
export { createExplainLog } from "./explain/explainer.js";
export type { Explanation, ExplainedDecision } from "./explain/explanation.js";
export { fatalFrom, withModuleName, type Fatal } from "./response/fatal.js";
export { COMPOSITE_LABEL, generatedName } from "./state/generated-name.js";
export {
  createLogger,
  openLogOutput,
  type LoggerOptions,
} from "./log/index.js";
export {
  createMetrics,
  startHealthServer,
  startMetricsServer,
} from "./metrics/index.js";
export { findConfig } from "./request/config.js";
export { RequestShare } from "./request-share.js";
export {
  copyFromPeers,
  peerKey,
  reportUnresolvedPeers,
  startPeerServer,
} from "./peers/index.js";
export { type ChosenModule, prepareModule } from "./prepare-module.js";
export { RECORDER_BYTES } from "./recording/memory-guard.js";
export { createRecorder } from "./recording/recorder.js";
export { redactSecrets } from "./recording/redact.js";
export {
  COMMAND_LIMITS,
  REDACTED_IN_LOG,
  secretRedactor,
} from "./secrets/request-secrets.js";
export { isSecretField } from "./secrets/secret-fields.js";
export {
  logXrOf,
  readConfig,
  readInput,
  scanRequest,
  type ScannedRequest,
} from "./request/request.js";
export { createResponseCache } from "./response-cache/response-cache.js";
export { maxReceivableBytes } from "./response/response-size.js";
export {
  createRunFunction,
  type CallOutcome,
  type RunFunction,
  type RunFunctionOptions,
} from "./run-function.js";
export {
  createRequestMemory,
  startServer,
  type FunctionServer,
  type ListenAddress,
  type ServerOptions,
} from "./server/index.js";
export { logTlsWarnings } from "./tls/index.js";
export { createTenantThrottle } from "./tenants/throttle.js";
export { warmModules } from "./warm-modules.js";
export { refuseWithheldCredentials } from "./withheld-credentials.js";
