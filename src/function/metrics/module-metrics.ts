import { relative, resolve } from "node:path";

import { locationOf } from "../../common/describe-source.js";
import { printable } from "../../common/errors.js";
import type { ModuleSource } from "../../common/ports.js";
import { type metricFactories, seriesByName } from "./metric-factories.js";

export interface ModuleMetricOptions {
  /** Enables the per-module histograms. */
  readonly metricsByModule: boolean;
  /** The directory of `Path` modules. Their label is the path relative to it. */
  readonly moduleDir: string | null;
}

const MAX_NAME_CHARS = 300;

/**
 * Bucket bounds in seconds. There are only four, because each bucket adds a series for each of up
 * to 100 modules. Four are enough to distinguish occasional from constant slowness.
 */
const DURATION_BUCKETS = [0.01, 0.1, 1, 10];
/** The usual values of a memory limit. */
export const MEMORY_BUCKETS = [16, 32, 64, 128, 256, 512, 1024].map(
  (mebibytes) => mebibytes * 2 ** 20,
);

/**
 * Adds the per-module histograms of run duration and memory, labelled by the module's source
 * location. The returned function records one run.
 */
export function addModuleMetrics(
  make: ReturnType<typeof metricFactories>,
  { moduleDir, metricsByModule }: ModuleMetricOptions,
): (source: ModuleSource, seconds: number, memoryBytes: number) => void {
  if (!metricsByModule) return () => undefined;
  const runs = make.histogram(
    {
      name: "function_wasm_module_run_duration_by_module_seconds",
      help: "Duration of runs in the sandbox, by module, for all outcomes.",
      labels: ["module"],
    },
    DURATION_BUCKETS,
  );
  const memory = make.histogram(
    {
      name: "function_wasm_module_run_memory_by_module_bytes",
      help: "Peak memory of runs in the sandbox, by module.",
      labels: ["module"],
    },
    MEMORY_BUCKETS,
  );
  const recordDuration = seriesByName((module) => runs({ module }));
  const recordMemory = seriesByName((module) => memory({ module }));
  return (source, seconds, memoryBytes) => {
    const name = printable(nameOf(source, moduleDir), MAX_NAME_CHARS);
    recordDuration(name, seconds);
    recordMemory(name, memoryBytes);
  };
}

/** The label value for a module. It must not contain secrets. */
function nameOf(source: ModuleSource, moduleDir: string | null): string {
  if (source.type !== "Path") return locationOf(source);
  const directory = resolve(moduleDir ?? ".");
  return relative(directory, resolve(directory, source.path));
}
