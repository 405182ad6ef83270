/**
 * The TypeScript face of the sandbox: compile, artifact cache, leases, slots, runs.
 *
 * Owns: what a compiled module is, when it is dropped, who may run and for how long.
 * Never: decides whether a module may run (src/admission), where its bytes come from (src/loader),
 * or what a caller is told (src/function).
 */
export {
  type ArtifactFile,
  type ArtifactFiles,
  digestOfArtifact,
} from "./artifact-files.js";
export {
  type CodeForOthers,
  codeKinds,
  type CodeMaker,
  createCodeMaker,
} from "./code-maker.js";
export type { CpuCode } from "./native.js";
export { egressDetail, egressNote } from "./egress-failures.js";
export { EngineError, type EngineErrorCode } from "./error.js";
export type { Engine, EngineOptions, ModuleLease } from "./engine.js";
export type { RunRequest } from "./run.js";
export { createEngine } from "./engine.js";
export { createModuleChecker } from "./module-checker.js";
export { exitProcess, returnMemory, tuneGarbageCollector } from "./process.js";
