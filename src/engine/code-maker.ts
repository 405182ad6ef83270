import { join } from "node:path";

import type {
  Clock,
  Digest,
  Logger,
  Metrics,
  ModuleFile,
  ModuleKind,
} from "../common/ports.js";
import { type CompilerOptions, createCompiler } from "./compiler.js";
import { SNAPSHOT_SUFFIX } from "./compiler-process.js";
import type { EngineError } from "./error.js";
import {
  checkError,
  compileError,
  loadError,
  type Unloadable,
} from "./load-failure.js";
import { type CpuCode, loadAddon } from "./native.js";

/** Machine code for other machines than this one. */
export interface CodeForOthers {
  readonly kind: ModuleKind;
  /** `snapshot` is the module as it is when it has started. */
  readonly variant: "plain" | "snapshot";
  readonly cpu: string;
  readonly compatibilityHash: string;
  readonly wasmtime: string;
  /** Of the code before it was packed. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  /** A file with the code, packed with zstd. */
  readonly packedPath: string;
}

/** Compiles modules for others, and takes their snapshots. */
export interface CodeMaker {
  /**
   * Writes code to new files in a directory.
   * @param directory exists, and is closed to others
   * @param maySnapshot whether the module's author lets it be kept as it is when it has started
   * @throws EngineError module-invalid, module-changed, compile-failed, load-failed
   */
  make(
    module: ModuleFile,
    cpu: CpuCode,
    directory: string,
    maySnapshot: boolean,
  ): Promise<readonly CodeForOthers[]>;
  /** Ends what runs. */
  close(): void;
}

/** The kinds of code that this program makes and takes, the quickest first. */
export function codeKinds(stackLimitBytes: number): readonly CpuCode[] {
  return loadAddon().publishedCode(stackLimitBytes);
}

/** Makes the maker; nothing is started before there is something to make. */
export function createCodeMaker(
  options: CompilerOptions,
  clock: Clock,
  logger: Logger,
  metrics: Metrics,
): CodeMaker {
  const addon = loadAddon();
  const wasmtime = addon.wasmtimeVersion();
  const compiler = createCompiler(options, clock, logger, metrics);
  return {
    async make(module, { compatibilityHash, cpu }, directory, maySnapshot) {
      const refusal = (failure: Unloadable): EngineError =>
        loadError(module, failure);
      const checked = await compiler.check(module);
      if (checked.kind !== "done") throw refusal(checkError(checked));
      const { fromGo = false, moduleKind: kind } = checked;
      const packedPath = join(directory, `${cpu}.zst`);
      // As the server does: others start in no time.
      const wantsSnapshot = maySnapshot && fromGo && kind !== "component";
      const made = await compiler.compileFor(
        ...[cpu, module, kind, packedPath, wantsSnapshot],
      );
      if ("kind" in made) throw refusal(compileError(made));
      const common = { kind, cpu, compatibilityHash, wasmtime };
      const { plain, snapshot } = made;
      return [
        ...(plain === null
          ? []
          : [{ ...common, ...plain, variant: "plain" as const, packedPath }]),
        ...(snapshot === null
          ? []
          : [
              {
                ...{ ...common, ...snapshot, variant: "snapshot" as const },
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
