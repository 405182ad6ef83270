import type { Clock, Logger, Metrics, ModuleFile } from "../../common/ports.js";
import { type CompilerOptions, createCompiler } from "./compiler.js";
import { checkError, loadError } from "../load/load-failure.js";

/** Validates a module's structure without compiling it or starting a sandbox. */
export interface ModuleChecker {
  /**
   * Returns the module's ABI version if a sandbox with these limits would accept it for
   * compilation.
   * @throws EngineError module-invalid, module-changed, load-failed
   */
  check(module: ModuleFile): Promise<1 | 2>;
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
      return checked.moduleKind === "core" ? 1 : 2;
    },
    close() {
      compiler.close();
    },
  };
}
