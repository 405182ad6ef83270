import { relative, resolve } from "node:path";

import { locationOf } from "../../common/describe-source.js";
import { printable } from "../../common/errors.js";
import type { ModuleSource } from "../../common/ports.js";
import type { metricMakers } from "./metric-makers.js";

/** Which modules are measured by themselves. */
export interface ModuleTimesOptions {
  /** Whether any is. */
  readonly timesModules: boolean;
  /** Where `Path` modules lie: they are named by their path under it. */
  readonly moduleDir: string | null;
}

/** Named in a process's life; those who choose modules may be many. */
const MAX_NAMES = 100;
const MAX_NAME_CHARS = 300;
const OTHER = "other";

/**
 * Upper bounds in seconds. A hundred modules have as many series each: enough to tell a module that is slow
 * now and then from one that always is.
 */
const BUCKETS = [0.01, 0.1, 1, 10];

/** Measures the runs of each module by where it is from; the function returned takes one run. */
export function addModuleTimes(
  make: ReturnType<typeof metricMakers>,
  { moduleDir, timesModules }: ModuleTimesOptions,
): (source: ModuleSource, seconds: number) => void {
  if (!timesModules) return () => undefined;
  const runs = make.histogram(
    {
      name: "function_wasm_module_run_duration_by_module_seconds",
      help: "How long the runs of a module took in the sandbox, however they ended.",
      labels: ["module"],
    },
    BUCKETS,
  );
  const others = runs({ module: OTHER });
  const byName = new Map<string, (seconds: number) => void>();
  return (source, seconds) => {
    const module = printable(nameOf(source, moduleDir), MAX_NAME_CHARS);
    let one = byName.get(module);
    if (one === undefined && byName.size < MAX_NAMES) {
      one = runs({ module });
      byName.set(module, one);
    }
    (one ?? others)(seconds);
  };
}

/** Nothing in it may be a secret. */
function nameOf(source: ModuleSource, moduleDir: string | null): string {
  if (source.type !== "Path") return locationOf(source);
  const directory = resolve(moduleDir ?? ".");
  return relative(directory, resolve(directory, source.path));
}
