/**
 * A child process that compiles and loads a module. Started by artifact-store-processes.slow.test.ts.
 */
import { statSync } from "node:fs";
import { dirname, join } from "node:path";

import { noMetrics } from "../../../src/runtime/noop.js";
import { openArtifactStore } from "../../../src/engine/artifacts/artifact-store.js";
import {
  createCompiler,
  type Compiler,
} from "../../../src/engine/compile/compiler.js";
import { createCompiledModules } from "../../../src/engine/load/compiled-modules.js";
import { createModuleStore } from "../../../src/engine/load/module-store.js";
import { loadAddon, type NativeEngine } from "../../../src/engine/native.js";
import type { Clock, Logger, ModuleFile } from "../../../src/common/ports.js";
import { scopeFromSignal } from "../../../src/common/request-scope.js";
import {
  limitFileSize,
  stopAtStep,
  stopHere,
} from "../../loader/store/disk-steps.js";

const MIB = 1024 * 1024;

/** The point at which the process pauses until the test resumes or kills it. */
export type ArtifactStop =
  /** Before creating the directory with this zero-based index. */
  | { readonly kind: "directory"; readonly at: number }
  /** After the compiler has written this many bytes and exited. */
  | { readonly kind: "half-compiled"; readonly sizeBytes: number }
  /** After the compiler has written the whole file, before sealing. */
  | { readonly kind: "compiled" }
  /** After this many bytes of the HMAC trailer are written. */
  | { readonly kind: "half-sealed"; readonly trailerBytes: number }
  /** After the HMAC trailer is written and synced. */
  | { readonly kind: "sealed" }
  /** After the artifact is renamed to its final name. */
  | { readonly kind: "renamed" };

export interface ArtifactJob {
  readonly cacheDir: string;
  /** At least 32 characters. */
  readonly key: string;
  readonly module: ModuleFile;
  /** `null` = never pause. */
  readonly stop: ArtifactStop | null;
}

/** The JSON that the process prints after loading the module. */
export interface ArtifactResult {
  readonly abi: number;
  /** The messages that it logged at warn level. */
  readonly warnings: readonly string[];
}

const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

async function perform(job: ArtifactJob): Promise<ArtifactResult> {
  const { cacheDir, key, module, stop } = job;
  const stopIf = createStop(stop);
  const warnings: string[] = [];
  const logger: Logger = {
    debug: () => undefined,
    info: () => undefined,
    warn: (_fields, message) => void warnings.push(message),
    error: () => undefined,
    child: () => logger,
  };
  const { NativeEngine: Native } = loadAddon();
  const native = new Native(
    {
      engineWorkers: 1,
      stackLimitBytes: 512 * 1024,
      memoryLimitBytes: 64 * MIB,
      poolSlots: 1,
      quickCompiles: false,
      artifactKey: Buffer.from(key),
      trustCacheDir: false,
      maxResponseBytes: MIB,
    },
    () => undefined,
    () => undefined,
    () => undefined,
  );
  if (stop?.kind === "directory") stopAtStep(dirname(cacheDir), stop.at);
  const artifacts = openArtifactStore(
    cacheDir,
    native.compatibilityHash,
    false,
    clock,
    logger,
  );
  const compiler = createCompiler(
    {
      stackLimitBytes: 512 * 1024,
      memoryLimitBytes: 64 * MIB,
      timeoutLimitMs: 10_000,
      maxResponseBytes: MIB,
      maxConcurrentCompiles: 1,
    },
    clock,
    logger,
    noMetrics,
  );
  const loader = createCompiledModules({
    native: stoppingNative(native, stop, stopIf),
    compiler: stoppingCompiler(compiler, stop, stopIf),
    store: createModuleStore({ keepsIdle: true, maxModules: 0 }, clock),
    artifacts,
    snapshots: null,
    awaitsSnapshots: false,
    fastFirstCompile: false,
    clock,
    logger,
    metrics: noMetrics,
  });
  const found = { ...module, locate: () => Promise.resolve(module) };
  const scope = scopeFromSignal(Infinity, new AbortController().signal);
  try {
    const lease = await loader.load(found, scope);
    return { abi: lease.module.abi, warnings };
  } finally {
    await artifacts.close();
    native.close();
  }
}

type StopIf = (...kinds: readonly ArtifactStop["kind"][]) => void;

/** Returns a function that pauses the process the first time it reaches the configured point. */
function createStop(stop: ArtifactStop | null): StopIf {
  let hasStopped = false;
  return (...kinds) => {
    if (stop === null || hasStopped || !kinds.includes(stop.kind)) return;
    hasStopped = true;
    stopHere();
  };
}

/** Wraps the real compiler. A file size limit kills it in the middle of its write, like a crash. */
function stoppingCompiler(
  compiler: Compiler,
  stop: ArtifactStop | null,
  stopIf: StopIf,
): Compiler {
  return {
    ...compiler,
    async compile(module, kind, artifactPath) {
      if (stop?.kind === "half-compiled") limitFileSize(stop.sizeBytes);
      const failure = await compiler.compile(module, kind, artifactPath);
      stopIf("half-compiled", "compiled");
      return failure;
    },
  };
}

/** Wraps the real addon so that sealing fails at the configured point and cannot clean up. */
function stoppingNative(
  native: NativeEngine,
  stop: ArtifactStop | null,
  stopIf: StopIf,
): NativeEngine {
  return {
    compatibilityHash: native.compatibilityHash,
    pooled: native.pooled,
    load: (artifact) => native.load(artifact),
    async seal(writtenPath, kind, artifact) {
      if (stop?.kind === "half-sealed")
        limitFileSize(statSync(writtenPath).size + stop.trailerBytes);
      const filePath =
        stop?.kind === "sealed"
          ? join(dirname(writtenPath), "missing", "artifact")
          : artifact.filePath;
      try {
        return await native.seal(writtenPath, kind, { ...artifact, filePath });
      } finally {
        stopIf("half-sealed", "sealed", "renamed");
      }
    },
    run: () => undefined,
    cancel: () => undefined,
    remainingMs: () => Infinity,
    close: () => undefined,
  };
}

const job = JSON.parse(String(process.argv[2])) as ArtifactJob;
process.stdout.write(JSON.stringify(await perform(job)));
