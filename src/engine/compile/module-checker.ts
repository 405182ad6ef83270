import type { Clock, Logger, Metrics, ModuleFile } from "../../common/ports.js";
import { type CompilerOptions, createCompiler } from "./compiler.js";
import { checkError, loadError } from "../load/load-failure.js";
import type { LargeFunctions } from "./large-functions.js";

export interface CheckResult {
  readonly abi: 1 | 2;
  readonly largeFunctions: LargeFunctions | undefined;
}

/** Validates a module's structure without compiling it or starting a sandbox. */
export interface ModuleChecker {
  /**
   * Resolves if a sandbox with these limits would accept the module for
   * compilation.
   * @throws EngineError module-invalid, module-changed, load-failed
   */
  check(module: ModuleFile): Promise<CheckResult>;
  /** Kills running checks. */
  close(): void;
}

/** No child process starts before the first check. */
export function createModuleChecker(
  options: CompilerOptions,
  clock: Clock,
  logger: Logger,
  metrics: Metrics,
): ModuleChecker {
  const compiler = createCompiler(options, clock, logger, metrics);
  return {
    async check(module) {
      const checked = await compiler.check(module);
      if (checked.kind !== "done") throw loadError(module, checkError(checked));
      const { largeFunctions, moduleKind } = checked;
      return { abi: moduleKind === "core" ? 1 : 2, largeFunctions };
    },
    close() {
      compiler.close();
    },
  };
}
