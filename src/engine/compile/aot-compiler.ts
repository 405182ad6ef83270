import { join } from "node:path";

import type {
  Clock,
  Digest,
  Logger,
  Metrics,
  ModuleFile,
  ModuleKind,
} from "../../common/ports.js";
import { type CompilerOptions, createCompiler } from "./compiler.js";
import { SNAPSHOT_SUFFIX } from "./compiler-process.js";
import type { EngineError } from "../error.js";
import {
  checkError,
  compileError,
  loadError,
  type ModuleFailure,
} from "../load/load-failure.js";
import { type CpuTarget, loadAddon } from "../native.js";

/** Precompiled (AOT) code for a CPU target. */
export interface PrecompiledVariant {
  readonly kind: ModuleKind;
  /** The `snapshot` variant also contains the module's state after initialization. */
  readonly variant: "plain" | "snapshot";
  readonly cpu: string;
  readonly compatibilityHash: string;
  readonly wasmtime: string;
  /** The digest of the uncompressed code. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  /** The zstd-compressed code file. */
  readonly packedPath: string;
}

/** Compiles modules ahead of time for other machines, and takes their snapshots. */
export interface AotCompiler {
  /**
   * Writes precompiled code to new files in `directory`.
   * @param directory must exist and be private to this user
   * @param maySnapshot whether the module manifest allows a snapshot
   * @throws EngineError module-invalid, module-changed, compile-failed, load-failed
   */
  compile(
    module: ModuleFile,
    cpu: CpuTarget,
    directory: string,
    maySnapshot: boolean,
  ): Promise<readonly PrecompiledVariant[]>;
  /** Kills running compiles. */
  close(): void;
}

/** The CPU targets that this program can compile for and load, fastest first. */
export function cpuTargets(stackLimitBytes: number): readonly CpuTarget[] {
  return loadAddon().publishedCode(stackLimitBytes);
}

/** No child process starts before the first compile. */
export function createAotCompiler(
  options: CompilerOptions,
  clock: Clock,
  logger: Logger,
  metrics: Metrics,
): AotCompiler {
  const addon = loadAddon();
  const wasmtime = addon.wasmtimeVersion();
  const compiler = createCompiler(options, clock, logger, metrics);
  return {
    async compile(module, { compatibilityHash, cpu }, directory, maySnapshot) {
      const refusal = (failure: ModuleFailure): EngineError =>
        loadError(module, failure);
      const checked = await compiler.check(module);
      if (checked.kind !== "done") throw refusal(checkError(checked));
      const { fromGo = false, largeFunctions, moduleKind: kind } = checked;
      const packedPath = join(directory, `${cpu}.zst`);
      // Same rule as the server: only Go modules initialize slowly enough to need a snapshot.
      const wantsSnapshot = maySnapshot && fromGo && kind !== "component";
      const compiled = await compiler.compileFor(
        cpu,
        { ...module, largeFunctions },
        kind,
        packedPath,
        wantsSnapshot,
      );
      if ("kind" in compiled) throw refusal(compileError(compiled));
      const common = { kind, cpu, compatibilityHash, wasmtime };
      const { plain, snapshot } = compiled;
      return [
        ...(plain === null
          ? []
          : [{ ...common, ...plain, variant: "plain" as const, packedPath }]),
        ...(snapshot === null
          ? []
          : [
              {
                ...common,
                ...snapshot,
                variant: "snapshot" as const,
                packedPath: packedPath + SNAPSHOT_SUFFIX,
              },
            ]),
      ];
    },
    close() {
      compiler.close();
    },
  };
}
