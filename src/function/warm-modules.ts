import type { Admission } from "../admission/index.js";
import type { Engine } from "../engine/index.js";
import { errorText, WasmFunctionError } from "../common/errors.js";
import type { Loader } from "../loader/index.js";
import type { Clock, Logger, ModuleSource } from "../common/ports.js";
import { createRequestScope } from "../common/request-scope.js";

/** How long a registry may take to say which module is meant. */
const RESOLVE_BUDGET_MS = 600_000;
/**
 * How long a module may take to be fetched and compiled. What bounds a compile is CPU time: on a busy node, or
 * with a tenth of a core, that may be many times as long by the clock.
 */
const LOAD_BUDGET_MS = 3_600_000;

/**
 * Loads modules into memory, as requests would that have no step credential.
 * One that cannot be loaded is logged: a request for it says why, and every other one is served.
 * Never rejects.
 */
export async function warmModules(
  sources: readonly ModuleSource[],
  {
    admission,
    engine,
    loader,
  }: {
    readonly admission: Pick<Admission, "demandSignature">;
    readonly loader: Loader;
    readonly engine: Engine;
  },
  clock: Clock,
  logger: Logger,
): Promise<void> {
  const warm = async (source: ModuleSource): Promise<void> => {
    const startedAtMs = clock.monotonicMs();
    const within = (budgetMs: number) =>
      createRequestScope({ deadlineAtMs: startedAtMs + budgetMs });
    try {
      const signature = await admission.demandSignature(source, logger);
      const { module } = await loader.resolve(
        source,
        { credentialOf: () => null, redirectFence: null, signature },
        within(RESOLVE_BUDGET_MS),
      );
      const lease = await engine.load(module, within(LOAD_BUDGET_MS));
      lease.release();
      const elapsedMs = Math.round(clock.monotonicMs() - startedAtMs);
      logger.info({ module: module.description, elapsedMs }, "module is warm");
    } catch (thrown) {
      const detail =
        thrown instanceof WasmFunctionError ? thrown.detail : undefined;
      logger.warn(
        { reason: errorText(thrown), detail },
        "cannot load a module of --warm-modules",
      );
    }
  };
  await Promise.all(sources.map(warm));
}
