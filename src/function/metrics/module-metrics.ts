import { relative, resolve } from "node:path";

import { locationOf } from "../../common/describe-source.js";
import { printable } from "../../common/errors.js";
import {
  type Clock,
  type Metrics,
  type ModuleSource,
  REQUEST_OUTCOMES,
  type RequestedModule,
  type RequestOutcome,
  type RunUsage,
} from "../../common/ports.js";
import {
  type metricFactories,
  type Removals,
  seriesOf,
} from "./metric-factories.js";
import { type Owner, OWNERS, seriesByName } from "./series-by-name.js";

export interface ModuleMetricOptions {
  /** Enables the per-module metrics. */
  readonly metricsByModule: boolean;
  /** The directory of `Path` modules. Their label is the path relative to it. */
  readonly moduleDir: string | null;
  /** Measures how long a label value has been idle. */
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** Updates the series of one module. */
interface ModuleSeries {
  requestEnded(outcome: RequestOutcome, seconds: number, owner: Owner): void;
  runEnded(seconds: number, usage: RunUsage): void;
}

type Factories = ReturnType<typeof metricFactories>;

const MAX_NAME_CHARS = 300;

/** Bucket bounds in seconds. There are few, because each adds a series for every module. */
const RUN_BUCKETS = [0.01, 0.1, 1, 10];
const REQUEST_BUCKETS = [0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30];
/** The usual values of a memory limit. */
export const MEMORY_BUCKETS = [16, 32, 64, 128, 256, 512, 1024].map(
  (mebibytes) => mebibytes * 2 ** 20,
);

/** Adds the metrics that are labelled by a module's location. Returns null if they are off. */
export function addModuleMetrics(
  make: Factories,
  { clock, moduleDir, metricsByModule }: ModuleMetricOptions,
): Pick<Metrics, "requestEnded" | "runEnded"> | null {
  if (!metricsByModule) return null;
  const byName = seriesByName(registerMetrics(make), clock);
  const names = new WeakMap<ModuleSource, string>();

  function nameOf({ source }: RequestedModule): string {
    if (source === null) return "invalid Input";
    if (typeof source === "string")
      return printable(`module.from ${source}`, MAX_NAME_CHARS);
    let name = names.get(source);
    if (name === undefined) {
      name = printable(labelOf(source, moduleDir), MAX_NAME_CHARS);
      names.set(source, name);
    }
    return name;
  }

  function seriesFor(module: RequestedModule): ModuleSeries {
    return byName(nameOf(module), ownerOf(module));
  }

  return {
    requestEnded: (outcome, seconds, module) =>
      seriesFor(module).requestEnded(outcome, seconds, ownerOf(module)),
    runEnded: (_outcome, seconds, module, usage) =>
      seriesFor(module).runEnded(seconds, usage),
  };
}

/** Returns a function that exposes a module's series. */
function registerMetrics(
  make: Factories,
): (module: string, removals?: Removals) => ModuleSeries {
  const requests = make.counter({
    name: "function_wasm_module_requests_by_module_total",
    help: "Requests handled, by module, by who chose it, and by outcome.",
    labels: ["module", "owner", "outcome"],
  });
  const latency = make.histogram(
    {
      name: "function_wasm_module_request_duration_by_module_seconds",
      help: "Request latency, including pulls, compiles and queue time, by module.",
      labels: ["module"],
    },
    REQUEST_BUCKETS,
  );
  const runs = make.histogram(
    {
      name: "function_wasm_module_run_duration_by_module_seconds",
      help: "Duration of runs in the sandbox, by module, for all outcomes.",
      labels: ["module"],
    },
    RUN_BUCKETS,
  );
  const memory = make.histogram(
    {
      name: "function_wasm_module_run_memory_by_module_bytes",
      help: "Peak memory of runs in the sandbox, by module.",
      labels: ["module"],
    },
    MEMORY_BUCKETS,
  );
  const longest = make.recentMaximum({
    name: "function_wasm_module_run_duration_max_seconds",
    help: "A module's longest run in the last 5 to 10 minutes, as its timeout counts it.",
    labels: ["module"],
  });
  const largest = make.recentMaximum({
    name: "function_wasm_module_run_memory_max_bytes",
    help: "Peak memory of a module's largest run in the last 5 to 10 minutes.",
    labels: ["module"],
  });

  return (module, removals) => {
    const countRequest = seriesOf(OWNERS, (owner) =>
      seriesOf(REQUEST_OUTCOMES, (outcome) =>
        requests({ module, owner, outcome }, removals),
      ),
    );
    const recordLatency = latency({ module }, removals);
    const recordDuration = runs({ module }, removals);
    const recordMemory = memory({ module }, removals);
    const recordLongest = longest({ module }, removals);
    const recordLargest = largest({ module }, removals);
    return {
      requestEnded(outcome, seconds, owner) {
        countRequest(owner, outcome);
        recordLatency(seconds);
      },
      runEnded(seconds, { computeMs, memoryBytes }) {
        recordDuration(seconds);
        recordMemory(memoryBytes);
        recordLongest(computeMs / 1000);
        recordLargest(memoryBytes);
      },
    };
  };
}

function ownerOf({ isTenant }: RequestedModule): Owner {
  return isTenant ? "tenant" : "platform";
}

/** The label value for a module. It must not contain secrets. */
function labelOf(source: ModuleSource, moduleDir: string | null): string {
  if (source.type !== "Path") return locationOf(source);
  const directory = resolve(moduleDir ?? ".");
  return relative(directory, resolve(directory, source.path));
}
