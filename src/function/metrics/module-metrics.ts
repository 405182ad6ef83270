import { relative, resolve } from "node:path";

import { locationOf } from "../../common/describe-source.js";
import { printable } from "../../common/errors.js";
import {
  type Metrics,
  type ModuleSource,
  REQUEST_OUTCOMES,
  type RequestedModule,
  type RequestOutcome,
  type RunUsage,
} from "../../common/ports.js";
import {
  MAX_NAMES,
  type metricFactories,
  seriesOf,
} from "./metric-factories.js";

export interface ModuleMetricOptions {
  /** Enables the per-module metrics. */
  readonly metricsByModule: boolean;
  /** The directory of `Path` modules. Their label is the path relative to it. */
  readonly moduleDir: string | null;
}

/** Updates the series of one module. */
interface ModuleSeries {
  requestEnded(outcome: RequestOutcome, seconds: number, owner: Owner): void;
  runEnded(seconds: number, usage: RunUsage): void;
}

type Factories = ReturnType<typeof metricFactories>;
type Owner = (typeof OWNERS)[number];

const OWNERS = ["platform", "tenant"] as const;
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
  { moduleDir, metricsByModule }: ModuleMetricOptions,
): Pick<Metrics, "requestEnded" | "runEnded"> | null {
  if (!metricsByModule) return null;
  const addSeries = registerMetrics(make);
  const other = addSeries("other");
  const byName = new Map([["other", other]]);
  // Each owner has its own limit, so that tenants cannot push a platform's module into `other`.
  const nameCounts = { platform: 0, tenant: 0 };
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
    const name = nameOf(module);
    const known = byName.get(name);
    if (known !== undefined) return known;
    if (nameCounts[ownerOf(module)] >= MAX_NAMES) return other;
    nameCounts[ownerOf(module)] += 1;
    const added = addSeries(name);
    byName.set(name, added);
    return added;
  }

  return {
    requestEnded: (outcome, seconds, module) =>
      seriesFor(module).requestEnded(outcome, seconds, ownerOf(module)),
    runEnded: (_outcome, seconds, module, usage) =>
      seriesFor(module).runEnded(seconds, usage),
  };
}

/** Returns a function that exposes a module's series. */
function registerMetrics(make: Factories): (module: string) => ModuleSeries {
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

  return (module) => {
    const countRequest = seriesOf(OWNERS, (owner) =>
      seriesOf(REQUEST_OUTCOMES, (outcome) =>
        requests({ module, owner, outcome }),
      ),
    );
    const recordLatency = latency({ module });
    const recordDuration = runs({ module });
    const recordMemory = memory({ module });
    const recordLongest = longest({ module });
    const recordLargest = largest({ module });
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
