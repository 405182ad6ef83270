/**
 * The TypeScript API of the sandbox: compilation, the artifact cache, leases, run slots and runs.
 *
 * This package manages the lifetime of compiled modules and schedules and limits runs. It does not
 * authorize modules (src/admission), download them (src/loader) or build responses (src/function).
 */
export {
  type ArtifactFiles,
  digestOfArtifact,
} from "./artifacts/artifact-files.js";
export {
  type PrecompiledVariant,
  cpuTargets,
  type AotCompiler,
  createAotCompiler,
} from "./compile/aot-compiler.js";
export type { CpuTarget } from "./native.js";
export { egressDetail, egressNote } from "./run/egress-failures.js";
export { EngineError, type EngineErrorCode } from "./error.js";
export type { Engine } from "./engine.js";
export type { ModuleLease } from "./lease.js";
export type { EngineOptions } from "./options.js";
export type { RunRequest } from "./run/run.js";
export { createEngine, DEFAULT_CONCURRENT_RUNS } from "./engine.js";
export {
  type Allowance,
  allowanceFor,
  largestFunctionAdvice,
} from "./compile/large-functions.js";
export {
  type CheckResult,
  createModuleChecker,
} from "./compile/module-checker.js";
export { exitProcess, tuneGarbageCollector } from "./process.js";
export {
  type CompileBudget,
  largestCompilableBytes,
  NO_BUDGET,
} from "./compile/compile-memory.js";
