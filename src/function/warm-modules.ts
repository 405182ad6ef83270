import type { Admission } from "../admission/index.js";
import type { Engine } from "../engine/index.js";
import { errorText, WasmFunctionError } from "../common/errors.js";
import type { Loader } from "../loader/index.js";
import type { Clock, Logger, ModuleSource } from "../common/ports.js";
import { createRequestScope } from "../common/request-scope.js";

/** Timeout for resolving a module reference. */
const RESOLVE_TIMEOUT_MS = 600_000;
/**
 * Timeout for downloading and compiling a module. Compiles are limited by CPU time, and on a busy
 * node or with 10% of a core they take many times longer in wall-clock time.
 */
const LOAD_TIMEOUT_MS = 3_600_000;

/**
 * Preloads modules into memory, like a request without step credentials. A module that fails to
 * load is logged and does not affect the others; a request for it reports the error. Never rejects.
 */
export async function warmModules(
  sources: readonly ModuleSource[],
  {
    admission,
    engine,
    loader,
  }: {
    readonly admission: Pick<Admission, "admitPreload">;
    readonly loader: Loader;
    readonly engine: Engine;
  },
  clock: Clock,
  logger: Logger,
): Promise<void> {
  const warm = async (source: ModuleSource): Promise<void> => {
    const startedAtMs = clock.monotonicMs();
    const scopeWithTimeout = (timeoutMs: number) =>
      createRequestScope({ deadlineAtMs: startedAtMs + timeoutMs });
    try {
      const checks = await admission.admitPreload(source, logger);
      const { module } = await loader.resolve(
        source,
        { credentialOf: () => null, ...checks },
        scopeWithTimeout(RESOLVE_TIMEOUT_MS),
      );
      const lease = await engine.load(
        module,
        scopeWithTimeout(LOAD_TIMEOUT_MS),
      );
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
