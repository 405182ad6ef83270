import type { Clock, Logger, Metrics, ModuleFile } from "../common/ports.js";
import { type CompilerOptions, createCompiler } from "./compiler.js";
import { checkError, loadError } from "./load-failure.js";

/** Judges modules by their structure. It compiles nothing, and needs no sandbox. */
export interface ModuleChecker {
  /**
   * The ABI of a module that a sandbox with these limits would go on to compile.
   * @throws EngineError module-invalid, module-changed, load-failed
   */
  check(module: ModuleFile): Promise<1 | 2>;
  /** Ends what runs. */
  close(): void;
}

/** Makes the checker; nothing is started before there is something to check. */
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
