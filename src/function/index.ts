/**
 * What Crossplane sees: the gRPC server and the path of a request through it.
 *
 * Owns: the wire contract, TLS, deadlines, what is forwarded to a module and what comes back, and
 * how every error is told to the caller.
 * Begin at run-function.ts: it is the way of a request, with what each line of its log says.
 * Never: judges an Input (src/admission), finds a module (src/loader) or runs one (src/engine).
 * Who decides instead: those three, in the order of run-function.ts.
 */
export { withheldNames } from "./credentials.js";
export { createExplainLog } from "./explain/explainer.js";
export type { Explanation, Ruling } from "./explain/explanation.js";
export { fatalFrom, namingModule, type Fatal } from "./fatal.js";
export { COMPOSITE_LABEL, generatedName } from "./generated-name.js";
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
export { copyFromPeers, peerKey, startPeerServer } from "./peers/index.js";
export { type ChosenModule, prepareModule } from "./prepare-module.js";
export { createRecorder } from "./recording/recorder.js";
export { isSecretField } from "./recording/secret-fields.js";
export {
  logXrOf,
  readConfig,
  readInput,
  scanRequest,
  type ScannedRequest,
} from "./request.js";
export { createResponseCache } from "./response-cache/response-cache.js";
export { maxReceivableBytes } from "./response-size.js";
export {
  createRunFunction,
  type CallOutcome,
  type RunFunction,
  type RunFunctionOptions,
} from "./run-function.js";
export {
  startServer,
  type FunctionServer,
  type ListenAddress,
  type ServerOptions,
} from "./server/index.js";
export { createTenantThrottle } from "./tenants/throttle.js";
export { warmModules } from "./warm-modules.js";
