import { Registry } from "prom-client";

import { FIELD_OF_TYPE } from "../../common/describe-source.js";
import {
  type Metrics,
  RECORD_OUTCOMES,
  REGISTRY_FALLBACKS,
  REQUEST_OUTCOMES,
  SNAPSHOT_MISSES,
  THROTTLE_REASONS,
  UNCACHEABLE_REASONS,
} from "../../common/ports.js";
import { buildInfo } from "../../util/build-info.js";
import { addGrpcMetrics, type GrpcMetrics } from "./grpc-metrics.js";
import {
  metricFactories,
  seriesOf,
  type MetricDefinition,
} from "./metric-factories.js";
import { chooseMetricsFormat, openMetricsFrom } from "./metrics-format.js";
import {
  addModuleMetrics,
  MEMORY_BUCKETS,
  type ModuleMetricOptions,
} from "./module-metrics.js";
import { addProcessMetrics } from "./process-metrics.js";
import { addQueueWaits } from "./queue-waits.js";

/** The current metrics, rendered in one format. */
export interface MetricsPage {
  /** Includes the version and charset. */
  readonly contentType: string;
  readonly body: string;
}

/** Renders the metrics in the format that an Accept header selects. */
export type Exposition = (accept: string | undefined) => Promise<MetricsPage>;

/**
 * Histogram bucket bounds in seconds. Run buckets span a tiny guest's run time to Crossplane's
 * longest deadline. Compile and fetch buckets span a small module's time to the respective timeout.
 */
const runBuckets = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5,
  10, 30, 60,
];
const compileBuckets = [
  0.05, 0.1, 0.25, 0.5, 1, 2, 5, 10, 30, 60, 120, 300, 600,
];
const fetchBuckets = [0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120, 300];

const trustFiles = [
  "artifact-key",
  "compiled-code-keys",
  "cosign",
  "egress-ca",
  "registry-ca",
  "registry-logins",
  "signed-manifest-keys",
  "system-ca",
] as const;
const results = ["ok", "error"] as const;

/**
 * Creates an independent set of metrics. All fixed series exist from the start. A gRPC method's
 * series appear when its service is added, and a module's with its first request.
 * @param options by default, per-module metrics are off and no label value becomes idle
 */
export function createMetrics(
  options: ModuleMetricOptions = {
    metricsByModule: false,
    moduleDir: null,
    clock: { monotonicMs: () => 0 },
  },
): {
  readonly metrics: Metrics;
  readonly grpc: GrpcMetrics;
  readonly exposition: Exposition;
} {
  const registry = new Registry();
  const metrics = addOwnMetrics(registry, options);
  const grpc = addGrpcMetrics(registry);
  addProcessMetrics(registry);
  addBuildInfo(registry);
  return {
    metrics,
    grpc,
    async exposition(accept) {
      const text = await registry.metrics();
      return chooseMetricsFormat(accept) === "text"
        ? { contentType: Registry.PROMETHEUS_CONTENT_TYPE, body: text }
        : {
            contentType: Registry.OPENMETRICS_CONTENT_TYPE,
            body: openMetricsFrom(text),
          };
    },
  };
}

function addOwnMetrics(
  registry: Registry,
  options: ModuleMetricOptions,
): Metrics {
  const make = metricFactories(registry);
  const requests = make.counter({
    name: "function_wasm_module_requests_total",
    help: "Requests handled, by outcome.",
    labels: ["outcome"],
  });
  const countRequest = seriesOf(REQUEST_OUTCOMES, (outcome) =>
    requests({ outcome }),
  );
  const recordLatency = make.histogram(
    {
      name: "function_wasm_module_request_duration_seconds",
      help: "Request latency, including pulls, compiles and queue time.",
      labels: [],
    },
    runBuckets,
  )({});
  const runs = make.histogram(
    {
      name: "function_wasm_module_run_duration_seconds",
      help: "Duration of runs in the sandbox, by outcome.",
      labels: ["outcome"],
    },
    runBuckets,
  );
  const runEnded = seriesOf(["ok", "error", "timeout"], (outcome) =>
    runs({ outcome }),
  );
  const runMemory = make.histogram(
    {
      name: "function_wasm_module_run_memory_bytes",
      help: "Peak memory of runs in the sandbox.",
      labels: [],
    },
    MEMORY_BUCKETS,
  )({});
  const byModule = addModuleMetrics(make, options);
  const queue = make.histogram(
    {
      name: "function_wasm_module_queue_duration_seconds",
      help: "Time that runs waited for a slot, including runs that gave up.",
      labels: [],
    },
    runBuckets,
  );
  const inFlight = make.gauge({
    name: "function_wasm_module_runs_in_flight",
    help: "Runs that currently hold a slot.",
    labels: [],
  });
  const denials = make.counter({
    name: "function_wasm_module_memory_denials_total",
    help: "Memory requests denied, by limit: per run or shared pool.",
    labels: ["reason"],
  });
  const egress = make.counter({
    name: "function_wasm_module_http_requests_total",
    help: "HTTP requests made by modules, by outcome.",
    labels: ["outcome"],
  });
  const compiles = make.histogram(
    {
      name: "function_wasm_module_compile_duration_seconds",
      help: "Duration of compiles, including failed ones.",
      labels: [],
    },
    compileBuckets,
  );
  const snapshots = make.counter({
    name: "function_wasm_module_snapshots_total",
    help: "Snapshot attempts for modules with slow initialization, by outcome.",
    labels: ["outcome"],
  });
  const snapshotMisses = make.counter({
    name: "function_wasm_module_runs_without_snapshot_total",
    help: "Runs of Go modules that started the Go runtime instead of using a snapshot, by reason.",
    labels: ["reason"],
  });
  const codes = make.counter({
    name: "function_wasm_published_code_total",
    help: "Modules loaded under --compiled-code-public-key, by origin of their compiled code.",
    labels: ["outcome"],
  });
  const peerCopies = make.counter({
    name: "function_wasm_peer_copies_total",
    help: "Modules whose compiled code a peer offered at startup, by outcome.",
    labels: ["outcome"],
  });
  const unreachablePeers = make.counter({
    name: "function_wasm_peers_unreachable_total",
    help: "Peers that could not be contacted at startup, and names in --peers that do not resolve.",
    labels: [],
  });
  const loads = make.counter({
    name: "function_wasm_module_loads_total",
    help: "Compiled modules loaded into memory, by ABI.",
    labels: ["abi"],
  });
  const fetches = make.histogram(
    {
      name: "function_wasm_module_fetch_duration_seconds",
      help: "Duration of module fetches, by source type.",
      labels: ["source"],
    },
    fetchBuckets,
  );
  const tags = make.counter({
    name: "function_wasm_module_tag_resolutions_total",
    help: "Tag resolutions, by source of the result.",
    labels: ["source"],
  });
  const fallbacks = make.counter({
    name: "function_wasm_registry_fallbacks_total",
    help: "Lookups that used the cache because the registry was unreachable, by what was cached.",
    labels: ["cached"],
  });
  const cacheEvents = make.counter({
    name: "function_wasm_module_cache_events_total",
    help: "Cache lookups, by cache and result.",
    labels: ["cache", "event"],
  });
  const cacheBytes = make.gauge({
    name: "function_wasm_module_cache_bytes",
    help: "Bytes in the caches on disk, as of the last sweep.",
    labels: ["cache"],
  });
  const policyReloaded = addReloads(make, {
    total: {
      name: "function_wasm_policy_reloads_total",
      help: "Reloads of the operator policy, by result.",
    },
    last: {
      name: "function_wasm_policy_last_reload_successful",
      help: "Whether the last reload of the operator policy succeeded, as 1 or 0; 1 before the first.",
    },
  });
  const certificatesReloaded = addReloads(make, {
    total: {
      name: "function_wasm_certificate_reloads_total",
      help: "Reloads of the server's certificates, by result.",
    },
    last: {
      name: "function_wasm_certificate_last_reload_successful",
      help: "Whether the last reload of the server's certificates succeeded, as 1 or 0; 1 before the first.",
    },
  });
  const trustReloaded = make.gauge({
    name: "function_wasm_trust_last_reload_successful",
    help: "Whether the server uses the current content of a file of keys, CAs or registry logins, as 1 or 0.",
    labels: ["file"],
  });
  const decisions = make.counter({
    name: "function_wasm_presence_decisions_total",
    help: "Checks of modules against the signed module manifests, by decision.",
    labels: ["answer"],
  });
  const signedManifests = make.gauge({
    name: "function_wasm_signed_manifests",
    help: "Bindings of signed module manifests by state, and refused files.",
    labels: ["state"],
  });
  const refusedClients = make.counter({
    name: "function_wasm_clients_refused_total",
    help: "Connections refused before their first call, by reason.",
    labels: ["reason"],
  });
  const recorded = make.counter({
    name: "function_wasm_recorded_requests_total",
    help: "Requests considered for --record-dir, by outcome.",
    labels: ["outcome"],
  });
  const responseLookups = make.counter({
    name: "function_wasm_response_cache_lookups_total",
    help: "Calls of steps that set responseCache, by whether the response was cached.",
    labels: ["result"],
  });
  const uncacheable = make.counter({
    name: "function_wasm_response_cache_uncacheable_total",
    help: "Misses whose response was not stored, by reason.",
    labels: ["reason"],
  });
  const responseBytes = make.gauge({
    name: "function_wasm_response_cache_bytes",
    help: "Memory used by the response cache.",
    labels: [],
  });
  const throttled = make.counter({
    name: "function_wasm_throttled_total",
    help: "Calls, downloads and compiles that were refused to protect other tenants, by reason.",
    labels: ["reason"],
  });
  return {
    tenantThrottled: seriesOf(THROTTLE_REASONS, (reason) =>
      throttled({ reason }),
    ),
    responseLookedUp: seriesOf(["hit", "miss"], (result) =>
      responseLookups({ result }),
    ),
    responseNotCached: seriesOf(UNCACHEABLE_REASONS, (reason) =>
      uncacheable({ reason }),
    ),
    responseCacheBytes: responseBytes({}),
    requestEnded(outcome, seconds, module) {
      countRequest(outcome);
      recordLatency(seconds);
      byModule?.requestEnded(outcome, seconds, module);
    },
    runEnded(outcome, seconds, module, usage) {
      runEnded(outcome, seconds);
      runMemory(usage.memoryBytes);
      byModule?.runEnded(outcome, seconds, module, usage);
    },
    runQueued: queue({}),
    waitedFor: addQueueWaits(make, options.clock),
    runsInFlight: inFlight({}),
    memoryDenied: seriesOf(["limit", "pool"], (reason) => denials({ reason })),
    egressEnded: seriesOf(["ok", "refused", "budget", "error"], (outcome) =>
      egress({ outcome }),
    ),
    compileEnded: compiles({}),
    snapshotEnded: seriesOf(["taken", "none"], (outcome) =>
      snapshots({ outcome }),
    ),
    snapshotMissed: seriesOf(SNAPSHOT_MISSES, (reason) =>
      snapshotMisses({ reason }),
    ),
    codeObtained: seriesOf(["published", "compiled", "refused"], (outcome) =>
      codes({ outcome }),
    ),
    peerCopyEnded: seriesOf(["copied", "skipped", "failed"], (outcome) =>
      peerCopies({ outcome }),
    ),
    peerUnreachable: unreachablePeers({}),
    moduleLoaded: seriesOf([1, 2], (abi) => loads({ abi: String(abi) })),
    moduleFetched: seriesOf(Object.values(FIELD_OF_TYPE), (source) =>
      fetches({ source }),
    ),
    tagResolved: seriesOf(["registry", "pointer", "cache"], (source) =>
      tags({ source }),
    ),
    registryFallbackUsed: seriesOf(REGISTRY_FALLBACKS, (cached) =>
      fallbacks({ cached }),
    ),
    compiledLookedUp: seriesOf(["hit", "miss"], (event) =>
      cacheEvents({ cache: "compiled", event }),
    ),
    artifactLookedUp: seriesOf(["hit", "miss", "stale"], (event) =>
      cacheEvents({ cache: "compiled-disk", event }),
    ),
    blobLookedUp: seriesOf(["hit", "miss", "stale"], (event) =>
      cacheEvents({ cache: "blob", event }),
    ),
    cacheSwept: seriesOf(["blob", "compiled-disk"], (cache) =>
      cacheBytes({ cache }),
    ),
    policyReloaded,
    certificatesReloaded,
    trustReloaded: seriesOf(trustFiles, (file) => {
      const setSuccessful = trustReloaded({ file });
      setSuccessful(1);
      return (result) => setSuccessful(result === "ok" ? 1 : 0);
    }),
    presenceDecided: seriesOf(
      ["present", "module-absent", "module-ambiguous", "authority-refused"],
      (answer) => decisions({ answer }),
    ),
    signedManifests: seriesOf(
      ["live", "withdrawn", "untrusted", "unusable", "refused"],
      (state) => signedManifests({ state }),
    ),
    clientRefused: seriesOf(
      [
        "no-certificate",
        "untrusted",
        "expired",
        "not-for-clients",
        "distrusts-us",
        "no-http2",
        "handshake",
      ],
      (reason) => refusedClients({ reason }),
    ),
    requestRecorded: seriesOf(RECORD_OUTCOMES, (outcome) =>
      recorded({ outcome }),
    ),
  };
}

function addBuildInfo(registry: Registry): void {
  const setBuildInfo = metricFactories(registry).gauge({
    name: "function_wasm_build_info",
    help: "Always 1, with the version and commit of this build as labels.",
    labels: ["version", "commit"],
  })(buildInfo);
  setBuildInfo(1);
}

/** Adds a reload counter, and a gauge for whether the last reload succeeded. */
function addReloads(
  make: ReturnType<typeof metricFactories>,
  {
    total,
    last,
  }: Record<"last" | "total", Omit<MetricDefinition<never>, "labels">>,
): (result: "ok" | "error") => void {
  const reloads = make.counter({
    ...total,
    labels: ["result"],
  });
  const count = seriesOf(results, (result) => reloads({ result }));
  const setSuccessful = make.gauge({
    ...last,
    labels: [],
  })({});
  setSuccessful(1);
  return (result) => {
    count(result);
    setSuccessful(result === "ok" ? 1 : 0);
  };
}
