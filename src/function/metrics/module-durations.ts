import { relative, resolve } from "node:path";

import { locationOf } from "../../common/describe-source.js";
import { printable } from "../../common/errors.js";
import type { ModuleSource } from "../../common/ports.js";
import { type metricFactories, seriesByName } from "./metric-factories.js";

export interface ModuleDurationOptions {
  /** Enables per-module run durations. */
  readonly timesModules: boolean;
  /** The directory of `Path` modules. Their label is the path relative to it. */
  readonly moduleDir: string | null;
}

const MAX_NAME_CHARS = 300;

/**
 * Bucket bounds in seconds. There are only four, because each bucket adds a series for each of up
 * to 100 modules. Four are enough to distinguish occasional from constant slowness.
 */
const BUCKETS = [0.01, 0.1, 1, 10];

/**
 * Adds the per-module run duration histogram, labelled by the module's source location. The
 * returned function records one run.
 */
export function addModuleDurations(
  make: ReturnType<typeof metricFactories>,
  { moduleDir, timesModules }: ModuleDurationOptions,
): (source: ModuleSource, seconds: number) => void {
  if (!timesModules) return () => undefined;
  const runs = make.histogram(
    {
      name: "function_wasm_module_run_duration_by_module_seconds",
      help: "Duration of runs in the sandbox, by module, for all outcomes.",
      labels: ["module"],
    },
    BUCKETS,
  );
  const record = seriesByName((module) => runs({ module }));
  return (source, seconds) =>
    record(printable(nameOf(source, moduleDir), MAX_NAME_CHARS), seconds);
}

/** The label value for a module. It must not contain secrets. */
function nameOf(source: ModuleSource, moduleDir: string | null): string {
  if (source.type !== "Path") return locationOf(source);
  const directory = resolve(moduleDir ?? ".");
  return relative(directory, resolve(directory, source.path));
}
