import type { Command } from "commander";

import type { Logger } from "../common/ports.js";
import { addFlags, type Config, ConfigError } from "../config/config.js";
import {
  addUnsupportedFlags,
  refuseUnsupportedFlags,
} from "../config/unsupported-flags.js";
import { DEFAULT_CONCURRENT_RUNS } from "../engine/index.js";
import {
  createExplainLog,
  createMetrics,
  createRecorder,
  createRequestMemory,
  createResponseCache,
  createTenantThrottle,
  RequestShare,
  startHealthServer,
  startMetricsServer,
  startServer,
  warmModules,
} from "../function/index.js";
import { startSweeper, type Sweeper } from "../loader/index.js";
import { createRuntime, type RuntimeHost } from "../runtime/create.js";
import { applyMemoryBudget } from "../runtime/memory-budget.js";
import { serverProfile, type Watcher } from "../runtime/profiles.js";
import {
  readSettings,
  requireModuleDir,
  type Settings,
} from "../runtime/settings.js";
import { buildInfo } from "../util/build-info.js";
import { declare } from "./outline.js";
import { requireAddressSpace } from "./serve/address-space.js";
import { endpointAddressesOf, sharedCacheOf } from "./serve/outside-cluster.js";
import { readPeerKey, startPeers } from "./serve/peers.js";
import { sweepUserCache } from "../runtime/user-cache.js";

/** The process dependencies of `serve`. */
export interface ServeHost extends RuntimeHost, Watcher {
  readonly createLogger: (debug: boolean) => Logger;
  /** Calls `listener` on each SIGTERM or SIGINT. */
  readonly onTermination: (listener: () => void) => void;
  /** Calls `listener`, possibly twice, when the controlling terminal closes. */
  readonly onTerminalClosed: (listener: () => void) => void;
  readonly tuneGarbageCollector: () => void;
  readonly exit: (code: number) => void;
}

/**
 * Adds `serve`, the default command. Its action resolves once the server listens; `host.exit` ends
 * the process later.
 */
export function addServeCommand(program: Command, host: ServeHost): Command {
  const command = addUnsupportedFlags(addFlags(declare(program, "serve")));
  return command.addHelpText("after", HELP).action(async () => {
    refuseUnsupportedFlags(command, host.env);
    await serve(readSettings(command, host.env), host);
  });
}

const HELP = `
Turn off a boolean flag with --no-<name> or --<name>=false. A size is an integer in the flag's unit
or a Kubernetes quantity such as 64Mi.

Examples:
  # Serve local modules for development
  function-wasm serve --insecure --address 127.0.0.1:9443 --module-dir out

  # Serve with mutual TLS and an operator policy
  function-wasm serve --tls-certs-dir /tls/server --sandbox-policy-file policy.cedar

Exit codes:
  0  graceful shutdown
  1  startup or shutdown failed
  2  invalid flag or environment variable`;

/**
 * Serves until the process is terminated, then drains the calls in flight.
 * @throws ConfigError flag-invalid; FunctionError start-refused; AdmissionError
 * operator-policy-invalid; LoaderError signature-trust-invalid; any engine startup error
 */
async function serve(given: Settings, host: ServeHost): Promise<void> {
  const { clock } = host;
  const tlsCertsDir = tlsCertsDirOf(given);
  requireModuleDir(given);
  const peerKey = readPeerKey(given, host.env);
  host.tuneGarbageCollector();
  const logger = host.createLogger(given.debug);
  const config = applyMemoryBudget(given, logger);
  requireAddressSpace(config.maxConcurrentRuns || DEFAULT_CONCURRENT_RUNS);
  // Register early: PID 1 ignores a signal for which it has no handler.
  const beforeExit = handleTermination(host, logger);
  const { metrics, grpc, exposition } = createMetrics({
    metricsByModule: config.metricsByModule,
    moduleDir: config.moduleDir,
    clock,
  });
  const sharedCache = await sharedCacheOf(config, host.env);
  const profile = serverProfile(host, sharedCache, { clock, logger, metrics });
  const runtime = await createRuntime(config, profile, host);
  const { warm } = runtime;
  const engine = runtime.engine();
  // Do not remove untrusted code from a shared cache, because other processes may trust other keys.
  if (sharedCache === null) void engine.forgetUntrustedCode();
  const { recordDir: dir, recordMax, recordMaxBytes } = config;
  const recorder =
    dir === null
      ? null
      : createRecorder(
          { dir, maxPerModule: recordMax, maxBytes: recordMaxBytes },
          { engine, clock, logger, metrics },
        );
  const requestMemory = createRequestMemory(config, clock, logger, metrics);
  const runFunction = runtime.createFunction({
    recorder,
    responseCache:
      config.responseCacheBytes === 0
        ? null
        : createResponseCache(config.responseCacheBytes, {
            engine,
            clock,
            metrics,
          }),
    throttle: createTenantThrottle(clock, metrics),
    requestShare: new RequestShare(requestMemory, clock, metrics),
    explainer: createExplainLog(logger),
    ttlNanos: config.ttlNanos,
    minModuleTtlNanos: config.minModuleTtlNanos,
  });
  const endpoints = endpointAddressesOf(config, host.env);
  const metricsServer =
    endpoints.metrics &&
    (await startMetricsServer(endpoints.metrics, exposition, logger));
  let isReady = false;
  const healthServer =
    endpoints.health &&
    (await startHealthServer(endpoints.health, () => isReady, logger));
  const peers =
    peerKey && (await startPeers(peerKey, config, runtime, metrics));
  const server = await startServer(
    {
      ...config,
      tlsCertsDir,
      requestMemory,
      onTlsReload: (result) => {
        metrics.certificatesReloaded(result);
      },
      onClientRefused: (refusal) => {
        metrics.clientRefused(refusal);
      },
      onMemoryFreed: engine.buffersFreed,
    },
    runFunction,
    clock,
    logger,
    grpc,
  );
  logger.info(
    {
      address: server.address,
      metricsAddress: metricsServer?.address,
      healthAddress: healthServer?.address,
      peerAddress: peers?.address,
      insecure: tlsCertsDir === null,
      ...buildInfo,
    },
    "listening",
  );
  if (tlsCertsDir === null)
    logger.warn({ tlsCertsDir: config.tlsCertsDir }, "serving without TLS");
  const sweepers: Sweeper[] = [];
  let isStopping = false;
  const parts = {
    admission: runtime.admission,
    loader: runtime.loader(),
    engine,
  };
  const fillCache = async (): Promise<void> => {
    await peers?.copy();
    if (!isStopping) await warmModules(warm.sources, parts, clock, logger);
  };
  void fillCache().then(() => {
    if (isStopping) return;
    isReady = true;
    server.setServing();
    logger.info({}, "ready");
    peers?.checkNames();
    // Start cache eviction only after the warm-up, so that preloaded modules are marked as recently
    // used.
    const { cacheDir, maxCacheBytes: maxBytes } = config;
    const used = runtime.cacheUse();
    sweepers.push(
      startSweeper({ ...used, cacheDir, maxBytes }, clock, logger, {
        // With a shared cache, the compiled modules in use are not stored in `cacheDir`.
        cacheSwept(cache, bytes) {
          if (cache === "blob" || sharedCache === null)
            metrics.cacheSwept(cache, bytes);
        },
      }),
    );
    if (sharedCache === null) return;
    const compiled = { ...used, directories: () => [] };
    sweepers.push(sweepUserCache(sharedCache, compiled, clock, metrics));
  });
  beforeExit(async () => {
    isStopping = true;
    isReady = false;
    const startedMs = clock.monotonicMs();
    await Promise.all([server.drain(drainMs), peers?.drain(peerDrainMs)]);
    const remainingMs = drainMs - (clock.monotonicMs() - startedMs);
    await withShutdownTimeout(Math.max(remainingMs, closeMs), async () => {
      await peers?.close();
      for (const sweeper of sweepers) await sweeper.close();
      await runtime.close();
      await recorder?.close();
      await metricsServer?.close();
      await healthServer?.close();
    });
  });
}

/** @throws Error if `work` takes longer than `ms`, as it does when a file system hangs */
async function withShutdownTimeout(
  ms: number,
  work: () => Promise<void>,
): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => {
      reject(
        new Error("shutdown timed out, possibly waiting for the cache volume"),
      );
    }, ms);
  });
  await Promise.race([work(), timeout]).finally(() => clearTimeout(timer));
}

/** Kubernetes sends SIGKILL 30 s after SIGTERM. */
const drainMs = 25_000;
/** A replacement may still be copying. The last sweep of a large cache needs the rest of the time. */
const peerDrainMs = 20_000;
/** Minimum time for the rest of the shutdown, even if draining used up `drainMs`. */
const closeMs = 1_000;

/**
 * Shuts down gracefully on the first termination signal and exits immediately on the second. The
 * returned function registers the cleanup to run before the exit.
 */
function handleTermination(
  host: ServeHost,
  logger: Logger,
): (finish: () => Promise<void>) => void {
  let finish = (): Promise<void> => Promise.resolve();
  let stopping = false;
  host.onTermination(() => {
    if (stopping) host.exit(1);
    else void stop();
  });
  // A closed terminal may send SIGHUP twice, which must not force an exit.
  host.onTerminalClosed(() => {
    if (!stopping) void stop();
  });
  return (given) => (finish = given);

  async function stop(): Promise<void> {
    stopping = true;
    logger.info({}, "stopping");
    try {
      await finish();
      logger.info({}, "stopped");
      host.exit(0);
    } catch (thrown) {
      logger.error({ err: thrown }, "graceful shutdown failed");
      host.exit(1);
    }
  }
}

function tlsCertsDirOf(config: Config): string | null {
  if (config.insecure) return null;
  if (config.tlsCertsDir !== null) return config.tlsCertsDir;
  throw new ConfigError(
    "flag-invalid",
    "neither --tls-certs-dir (TLS_SERVER_CERTS_DIR) nor --insecure (INSECURE) is set: expected one of them",
  );
}
