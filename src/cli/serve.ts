import type { Command } from "commander";

import {
  createAdmission,
  openOperatorPolicy,
  type OperatorPolicy,
  type PolicyEngine,
} from "../admission/index.js";
import {
  createAuditLog,
  createGate,
  openPresence,
} from "../admission/signed-manifests/index.js";
import {
  type Config,
  ConfigError,
  type Environment,
} from "../config/config.js";
import type { createEgress } from "../egress/index.js";
import type { createEngine, EngineOptions } from "../engine/index.js";
import {
  createExplainLog,
  createMetrics,
  createRecorder,
  createRunFunction,
  startHealthServer,
  startMetricsServer,
  startServer,
  warmModules,
} from "../function/index.js";
import {
  createLoader,
  createSourceParsers,
  fingerprintsOf,
  followCodeKeys,
  followTrust,
  startSweeper,
  type Sweeper,
} from "../loader/index.js";
import type { Clock, Logger, Metrics } from "../common/ports.js";
import { refuseUnsupportedFlags } from "../config/unsupported-flags.js";
import {
  codeKeysFile,
  engineOptions,
  inputCeilings,
  loaderOptions,
  presenceSettings,
  readSettings,
  requireModuleDir,
  schemeOptions,
  type Settings,
  signatureFlags,
  trustFiles,
  warmSources,
} from "../runtime/settings.js";
import { declareServe } from "./outline.js";
import { pageAddressesOf, sharedCacheOf } from "./serve/outside-cluster.js";
import { sweepUserCache } from "../runtime/user-cache.js";

/** The outside world, as far as serving needs it. */
export interface ServeHost {
  readonly env: Environment;
  readonly clock: Clock;
  readonly createEngine: typeof createEngine;
  readonly createEgress: typeof createEgress;
  readonly createPolicyEngine: () => PolicyEngine;
  readonly createLogger: (debug: boolean) => Logger;
  /** Calls `listener` each time somebody wants the process to end. */
  readonly onTermination: (listener: () => void) => void;
  /** Calls `listener`, perhaps twice, when the terminal closed in which the process runs. */
  readonly onTerminalClosed: (listener: () => void) => void;
  /** Calls `listener` each time somebody wants the policy to be read again (SIGHUP). */
  readonly onReload: (listener: () => void) => void;
  /** Calls `listener` when a file may have changed; returns how to stop. */
  readonly watchFile: (file: string, listener: () => void) => () => void;
  /** Gives the system back what memory is free. */
  readonly returnMemory: () => void;
  readonly exit: (code: number) => void;
}

/** Adds `serve`, the default command, which ends when it listens; the host ends the process. */
export function addServeCommand(program: Command, host: ServeHost): Command {
  const command = declareServe(program);
  return command.action(async () => {
    refuseUnsupportedFlags(command, host.env);
    await serve(readSettings(command, host.env), host);
  });
}

/**
 * Serves until told to stop, then finishes the calls being answered.
 * @throws ConfigError flag-invalid; FunctionError start-refused; AdmissionError
 *   operator-policy-invalid; LoaderError signature-trust-invalid; what keeps the engine from starting
 */
async function serve(config: Settings, host: ServeHost): Promise<void> {
  const { clock } = host;
  const tlsCertsDir = tlsCertsDirOf(config);
  requireModuleDir(config);
  const ownSandbox = engineOptions(config);
  const scheme = schemeOptions(config);
  const parsers = createSourceParsers(scheme);
  const unpinned: string[] = [];
  const warm = warmSources(config, parsers, (reason) => unpinned.push(reason));
  const signed = presenceSettings(config, [
    "host-coordinate",
    "signed-manifest-keys",
    "signed-manifest-dir",
    "signed-manifest-state-dir",
  ]);
  const logger = host.createLogger(config.debug);
  // Now: a process with the number 1 is not ended by a signal that it does not listen to.
  const beforeExit = followTermination(host, logger);
  const { metrics, grpc, exposition } = createMetrics({
    timesModules: config.metricsByModule,
    moduleDir: config.moduleDir,
  });
  const policies = host.createPolicyEngine();
  const operatorPolicy = await openPolicy(
    config,
    policies,
    metrics,
    host,
    logger,
  );
  const files = trustFiles(config);
  const trust = files && (await followTrust(files, host.watchFile, logger));
  if (trust !== null) host.onReload(() => void trust.reload());
  let forgetCode = (): void => undefined;
  const codeFile = codeKeysFile(config);
  const codeKeys =
    codeFile &&
    (await followCodeKeys(
      codeFile,
      host.watchFile,
      () => {
        forgetCode();
      },
      logger,
    ));
  if (codeKeys !== null) host.onReload(() => void codeKeys.reload());
  const presence =
    signed &&
    (await openPresence({
      ...{ ...signed, parsers, logger, writes: true },
      moduleDir: config.moduleDir,
      onStates(counts) {
        for (const [state, count] of counts)
          metrics.signedManifests(state, count);
      },
    }));
  if (presence !== null) host.onReload(() => void presence.reload());
  const sharedCache = await sharedCacheOf(config, host.env);
  const sandbox: EngineOptions =
    sharedCache === null
      ? ownSandbox
      : { ...ownSandbox, ...sharedCache, quickCodeOnDisk: "improved" };
  const engine = host.createEngine(
    {
      ...sandbox,
      trustedCodeKeys: codeKeys && (() => fingerprintsOf(codeKeys.current())),
    },
    clock,
    logger,
    metrics,
  );
  forgetCode = () => void engine.forgetUntrustedCode();
  // Others may have other keys.
  if (sharedCache === null) forgetCode();
  const loader = createLoader(
    {
      ...loaderOptions(config, scheme, host.env),
      // Where machine code must be made anew, a module is read in any case.
      fileDigestKey:
        sandbox.artifactKey ??
        (engine.trustsCacheDir ? new Uint8Array() : null),
    },
    { clock, logger, metrics, codeKeys, trust },
  );
  const egress = host.createEgress({
    clock,
    metrics,
    ratePerMinute: config.egressRatePerMinute,
    rateBurst: config.egressRateBurst,
  });
  const admission = createAdmission({
    ceilings: inputCeilings(config),
    parsers,
    engine: policies,
    operatorPolicy: () => operatorPolicy?.current() ?? null,
    signatureFlags: signatureFlags(config),
    gate:
      presence &&
      createGate({
        presence,
        audit: signed.mode === "audit" ? createAuditLog(clock) : null,
        onDecided: (answer) => {
          metrics.presenceDecided(answer);
        },
      }),
  });
  const { recordDir: dir, recordMax: maxPerModule } = config;
  const recorder =
    dir === null
      ? null
      : createRecorder({ dir, maxPerModule }, clock, logger, metrics);
  const runFunction = createRunFunction({
    admission,
    loader,
    engine,
    egress,
    recorder,
    explainer: createExplainLog(logger),
    ttlNanos: config.ttlNanos,
    minModuleTtlNanos: config.minModuleTtlNanos,
    clock,
    logger,
    metrics,
  });
  const pages = pageAddressesOf(config, host.env);
  const metricsServer =
    pages.metrics &&
    (await startMetricsServer(pages.metrics, exposition, logger));
  let isReady = false;
  const healthServer =
    pages.health &&
    (await startHealthServer(pages.health, () => isReady, logger));
  const server = await startServer(
    {
      ...config,
      tlsCertsDir,
      onTlsReload: (result) => {
        metrics.certificatesReloaded(result);
      },
      onClientRefused: (refusal) => {
        metrics.clientRefused(refusal);
      },
      onMemoryFreed: host.returnMemory,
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
      insecure: tlsCertsDir === null,
    },
    "listening",
  );
  if (tlsCertsDir === null)
    logger.warn({ tlsCertsDir: config.tlsCertsDir }, "serving without TLS");
  if (config.cosignTrustedRoot !== null && operatorPolicy === null)
    logger.warn(
      {},
      "no keyless signature counts without trustSigner rules in --sandbox-policy-file",
    );
  for (const reason of unpinned)
    logger.warn({ reason }, "cannot load a module of --warm-modules");
  const sweepers: Sweeper[] = [];
  let isStopping = false;
  void warmModules(warm, { admission, loader, engine }, clock, logger).then(
    () => {
      if (isStopping) return;
      isReady = true;
      server.setServing();
      logger.info({}, "ready");
      // Not before: what is to be warm counts as used now.
      const { cacheDir, maxCacheBytes: maxBytes } = config;
      const used = {
        compiledDir: engine.compiledDir,
        directories: () => loader.directories(),
        usedSince: (atMs: number) => loader.usedSince(atMs),
      };
      sweepers.push(
        startSweeper({ ...used, cacheDir, maxBytes }, clock, logger, {
          // The compiled modules in use lie elsewhere where the cache is shared.
          cacheSwept(cache, bytes) {
            if (cache === "blob" || sharedCache === null)
              metrics.cacheSwept(cache, bytes);
          },
        }),
      );
      if (sharedCache === null) return;
      const compiled = { ...used, directories: () => [] };
      sweepers.push(sweepUserCache(sharedCache, compiled, clock, metrics));
    },
  );
  beforeExit(async () => {
    isStopping = true;
    isReady = false;
    const startedMs = clock.monotonicMs();
    await server.drain(drainMs);
    const leftMs = drainMs - (clock.monotonicMs() - startedMs);
    await within(Math.max(leftMs, closeMs), async () => {
      for (const sweeper of sweepers) await sweeper.close();
      operatorPolicy?.close();
      trust?.close();
      codeKeys?.close();
      presence?.close();
      await policies.close();
      await engine.close();
      await egress.close();
      await loader.close();
      await recorder?.close();
      await metricsServer?.close();
      await healthServer?.close();
    });
  });
}

/** @throws Error when it is not done in time: a file system that is dead holds up whoever reads it */
async function within(ms: number, work: () => Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => {
      reject(new Error("something still waits, perhaps for the cache volume"));
    }, ms);
  });
  await Promise.race([work(), late]).finally(() => clearTimeout(timer));
}

/** Follows the operator policy's file; null when there is none. */
async function openPolicy(
  config: Config,
  engine: PolicyEngine,
  metrics: Metrics,
  host: ServeHost,
  logger: Logger,
): Promise<OperatorPolicy | null> {
  const { sandboxPolicyFile: file } = config;
  // Without a listener this signal would end the process.
  let policy: OperatorPolicy | null = null;
  host.onReload(() => void policy?.reload());
  if (file === null) return null;
  policy = await openOperatorPolicy({
    file,
    engine,
    watch: host.watchFile,
    onReload: (result) => {
      metrics.policyReloaded(result);
    },
    signatureFlags: signatureFlags(config),
    logger,
  });
  return policy;
}

/** Kubernetes kills 30 s after its SIGTERM. */
const drainMs = 25_000;
/** What the rest has at least, when the calls took all of that. */
const closeMs = 1_000;

/**
 * Ends the process when somebody wants it to end, and at once when told again. The function returned
 * takes what is to be finished before; until then there is nothing.
 */
function followTermination(
  host: ServeHost,
  logger: Logger,
): (finish: () => Promise<void>) => void {
  let finish = (): Promise<void> => Promise.resolve();
  let stopping = false;
  host.onTermination(() => {
    if (stopping) host.exit(1);
    else void stop();
  });
  // Nobody is there any more to tell it again.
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
      logger.error({ err: thrown }, "cannot stop cleanly");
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
