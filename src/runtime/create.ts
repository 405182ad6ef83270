import type { Admission, PolicyEngine } from "../admission/index.js";
import type { CacheQuota, Clock, Digest, Logger } from "../common/ports.js";
import type { Environment } from "../config/config.js";
import type { createEgress, Egress } from "../egress/index.js";
import type { createEngine, Engine, EngineOptions } from "../engine/index.js";
import {
  COMMAND_LIMITS,
  createRunFunction,
  type RunFunction,
  type RunFunctionOptions,
} from "../function/index.js";
import {
  createCacheQuota,
  createCircuits,
  createLoader,
  createSourceParsers,
  fingerprintsOf,
  type Loader,
} from "../loader/index.js";
import { openAdmission } from "./admission.js";
import { logFlagWarnings } from "./flag-warnings.js";
import { readOwnRepositories } from "./own-repositories.js";
import type { Profile } from "./profiles.js";
import {
  engineOptions,
  loaderOptions,
  egressOptions,
  schemeOptions,
  type Settings,
  type WarmModules,
  warmSources,
} from "./settings.js";
import type { CacheUse } from "./user-cache.js";

/** The runtime's process-level dependencies. Tests replace the factories. */
export interface RuntimeHost {
  readonly env: Environment;
  readonly clock: Clock;
  readonly createEngine: typeof createEngine;
  readonly createEgress: typeof createEgress;
  readonly createPolicyEngine: () => PolicyEngine;
  /** Prints a warning about the command's environment. */
  readonly warn?: (message: string) => void;
}

/** The components behind every command. The loader and the engine start on first use. */
export interface Runtime {
  readonly admission: Admission;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly warm: WarmModules;
  /** Null for commands other than `serve`, and without `--max-cache-size`. */
  readonly quota: CacheQuota | null;
  /** @throws LoaderError cache-unwritable; ConfigError */
  readonly loader: () => Loader;
  /** Like `loader`, but pulls each module once even if it is cached. The server does not use it. */
  readonly uncachedLoader: () => Loader;
  /** @throws EngineError load-failed, engine-fault; ConfigError */
  readonly engine: () => Engine;
  /**
   * Starts every component and returns the RunFunction handler. By default, requests are not
   * recorded and responses that the runtime generates have TTL 0.
   */
  createFunction(overrides?: Partial<RunFunctionOptions>): RunFunction;
  /** The cache entries in use, which a sweep must keep. */
  cacheUse(): CacheUse;
  /** @param alsoUsed modules that were loaded without the loader */
  close(alsoUsed?: readonly Digest[]): Promise<void>;
}

/**
 * Creates the runtime and reads the configured policy and key files. The runtime takes ownership of
 * the profile's cache, even if this function throws.
 * @throws ConfigError flag-invalid; AdmissionError operator-policy-invalid, policy-unavailable;
 * LoaderError signature-trust-invalid
 */
export async function createRuntime(
  settings: Settings,
  profile: Profile,
  host: RuntimeHost,
): Promise<Runtime> {
  const { clock, env } = host;
  const { logger, metrics } = profile;
  const policies = host.createPolicyEngine();
  const started: {
    engine?: Engine;
    loader?: Loader;
    uncachedLoader?: Loader;
    egress?: Egress;
  } = {};

  const cacheUse = (alsoUsed: readonly Digest[] = []): CacheUse => ({
    compiledDir: started.engine?.compiledDir ?? null,
    directories: () => started.loader?.directories() ?? [],
    usesSince: (atMs) => [
      ...alsoUsed.map((digest) => ({
        digest,
        tenant: null,
        atMs: clock.monotonicMs(),
      })),
      ...(started.loader?.usesSince(atMs) ?? []),
    ],
  });

  const { cacheDir, maxCacheBytes } = settings;
  const quota =
    profile.watcher === null || maxCacheBytes === 0
      ? null
      : createCacheQuota(
          maxCacheBytes,
          () => ({ ...cacheUse(), cacheDir }),
          clock,
          logger,
          metrics,
        );

  async function close(alsoUsed?: readonly Digest[]): Promise<void> {
    await policies.close();
    // Wait for pending snapshots, which would otherwise keep a CLI process alive. The server forces
    // its own exit.
    if (profile.watcher === null) await started.engine?.snapshotsSettled();
    await started.engine?.close();
    await started.egress?.close();
    await started.loader?.close();
    await started.uncachedLoader?.close();
    await profile.closeCache?.(cacheUse(alsoUsed));
  }

  try {
    const scheme = schemeOptions(settings);
    const egressSettings = egressOptions(settings, env, clock);
    const parsers = createSourceParsers(scheme);
    const warm = warmSources(settings, parsers);
    const ownRepositories = readOwnRepositories(settings, parsers);
    logFlagWarnings(settings, ownRepositories, warm, logger);
    const opened = await openAdmission(
      settings,
      env,
      profile,
      parsers,
      policies,
      () => void started.engine?.forgetUntrustedCode(),
    );

    const { admission, trust, stopWatching } = opened;
    // Without a key, precompiled code is looked up only to report it.
    const codeKeys =
      opened.codeKeys ??
      (profile.engine.onUntrustedCode ? { current: () => [] } : null);

    let options: EngineOptions | undefined;
    const getEngineOptions = (): EngineOptions =>
      (options ??= {
        ...engineOptions(settings),
        ownRepositories,
        trustedCodeKeys: codeKeys && (() => fingerprintsOf(codeKeys.current())),
        // The quota does not apply outside a cluster, where compiled code goes to the user's cache.
        quota: profile.engine.cacheDir === undefined ? quota : null,
        ...profile.engine,
      });
    const engine = (): Engine =>
      (started.engine ??= host.createEngine(
        getEngineOptions(),
        clock,
        logger,
        metrics,
      ));

    // Cached file digests help only if compiled code survives a restart; otherwise the module file
    // is read anyway.
    const fileDigestKey = (): Uint8Array | null =>
      getEngineOptions().artifactKey ??
      (settings.trustCacheDir && engine().trustsCacheDir
        ? new Uint8Array()
        : null);
    const circuits = createCircuits();
    const openLoader = (bypassesCache: boolean): Loader =>
      createLoader(
        {
          ...loaderOptions(settings, scheme, env),
          fileDigestKey: fileDigestKey(),
          ...profile.loader,
          bypassesCache,
        },
        { circuits, clock, logger, metrics, codeKeys, quota, trust },
      );
    const loader = (): Loader => (started.loader ??= openLoader(false));

    return {
      admission,
      clock,
      logger,
      warm,
      quota,
      loader,
      uncachedLoader: () => (started.uncachedLoader ??= openLoader(true)),
      engine,
      createFunction: (overrides) =>
        createRunFunction({
          admission,
          engine: overrides?.engine ?? engine(),
          loader: overrides?.loader ?? loader(),
          egress: (started.egress ??= host.createEgress({
            ...egressSettings,
            clock,
            metrics,
          })),
          recorder: null,
          ttlNanos: 0n,
          ...(profile.watcher === null && { searchLimits: COMMAND_LIMITS }),
          clock,
          logger,
          metrics,
          ...overrides,
        }),
      cacheUse,
      close(alsoUsed) {
        stopWatching();
        return close(alsoUsed);
      },
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
