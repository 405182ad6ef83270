import type { ModuleHandle, ModuleFile } from "../../common/ports.js";

/**
 * Races the downloads of one digest. Each caller has its own location and credential, so a slow or
 * failing download must not block the others.
 */
export interface FileRace {
  /**
   * Adds a caller. Its download starts immediately if the race is running, and never if the race is
   * over.
   */
  join(module: ModuleHandle): void;
  /**
   * Starts every caller's download. Resolves to the first file that arrives, or `null` if all fail.
   */
  run(): Promise<ModuleFile | null>;
  /** Whether a module from this repository has supplied the file. */
  isDeliveredBy(repository: ModuleHandle["repository"]): boolean;
  /** The error from this caller's download, or `undefined` if it has not failed. */
  failureOf(module: ModuleHandle): { readonly thrown: unknown } | undefined;
}

export function createFileRace(): FileRace {
  const joined = new Set<ModuleHandle>();
  const failures = new Map<ModuleHandle, { readonly thrown: unknown }>();
  const delivered = new Set<ModuleHandle["repository"]>();
  let end: ((file: ModuleFile | null) => void) | undefined;
  let isOver = false;

  function download(module: ModuleHandle): void {
    const deliver = (file: ModuleFile): void => {
      delivered.add(module.repository);
      finish(file);
    };
    module.locate().then(deliver, (thrown: unknown) => {
      failures.set(module, { thrown });
      if (failures.size === joined.size) finish(null);
    });
  }

  function finish(file: ModuleFile | null): void {
    isOver = true;
    end?.(file);
  }

  return {
    join(module) {
      if (isOver || joined.has(module)) return;
      joined.add(module);
      if (end !== undefined) download(module);
    },
    run: () =>
      new Promise((resolve) => {
        end = resolve;
        failures.clear();
        for (const module of joined) download(module);
      }),
    isDeliveredBy: (repository) => delivered.has(repository),
    failureOf: (module) => failures.get(module),
  };
}
