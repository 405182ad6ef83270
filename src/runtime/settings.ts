import { X509Certificate } from "node:crypto";
import { statSync } from "node:fs";
import { createSecureContext } from "node:tls";

import type { Command } from "commander";

import type { InputCeilings, SignatureFlags } from "../admission/index.js";
import { readBoundedFileSync } from "../util/bounded-file.js";
import {
  type Config,
  ConfigError,
  configFrom,
  type Environment,
  isGiven,
  originOf,
} from "../config/config.js";
import { type FlagName } from "../config/flags.js";
import type { EgressOptions } from "../egress/index.js";
import type { CompileBudget, EngineOptions } from "../engine/index.js";
import { errorText, quoted } from "../common/errors.js";
import { maxReceivableBytes } from "../function/index.js";
import {
  dockerConfigFileOf,
  type FlagFile,
  type LoaderOptions,
  type SchemeOptions,
  type TrustFiles,
} from "../loader/index.js";
import type { Clock, ModuleSource, SourceParsers } from "../common/ports.js";
import { readProxyBypass } from "../util/proxies.js";
import { maxFileDescriptors } from "../util/resource-limits.js";
import { createTrustContext } from "../util/trusted-cas.js";
import { certificatesIn, readPem } from "../util/formats/pem.js";
import { ignoredBlockWarnings } from "../util/pem-warnings.js";
import { asUtf8 } from "../util/formats/utf8.js";

/** A command's configuration, and where each value came from. */
export interface Settings extends Config {
  /**
   * The suffix for a flag's name in messages: its environment variable, such as ` (MODULE_DIR)`, or
   * "" if the value came from the command line.
   */
  readonly origin: (flag: FlagName) => string;
  /** Whether the flag or its environment variable is set. */
  readonly isGiven: (flag: FlagName) => boolean;
  /** Set by `applyMemoryBudget`, like the next field. */
  readonly maxRunMemoryBytes?: number | undefined;
  readonly compileBudget?: CompileBudget;
}

/** @throws ConfigError flag-invalid */
export function readSettings(command: Command, env: Environment): Settings {
  const config = configFrom(command, env);
  const origin = (name: FlagName) => originOf(name, command);
  return Object.freeze<Settings>({
    ...config,
    origin,
    isGiven: (name) => isGiven(name, command, env),
  });
}

/** The operator's limits on what an Input may request. */
export function inputCeilings(config: Config): InputCeilings {
  return {
    timeoutMs: config.moduleTimeoutMs,
    timeoutText: config.moduleTimeoutText,
    memoryBytes: config.moduleMemoryBytes,
    memoryText: config.moduleMemoryText,
    moduleDirSet: config.moduleDir !== null,
    allowUnpinnedTags: config.allowUnpinnedTags,
    moduleFromProfile: config.moduleFromProfile,
  };
}

/** Which signature verification flags are set. */
export function signatureFlags(config: Config): SignatureFlags {
  return {
    hasKey: config.cosignKey !== null,
    hasTrustedRoot: config.cosignTrustedRoot !== null,
  };
}

/** The files of `--cosign-key` and `--cosign-trusted-root`; null if neither is set. */
export function trustFiles(config: Settings): TrustFiles | null {
  const keys = flagFile("cosign-key", config.cosignKey, config);
  const root = flagFile(
    "cosign-trusted-root",
    config.cosignTrustedRoot,
    config,
  );
  return keys === null && root === null ? null : { keys, root };
}

/** The file of keys that are trusted to sign precompiled code; null if unset. */
export function codeKeysFile(config: Settings): FlagFile | null {
  const { compiledCodePublicKey } = config;
  return flagFile("compiled-code-public-key", compiledCodePublicKey, config);
}

function flagFile(
  name: FlagName,
  file: string | null,
  { origin }: Settings,
): FlagFile | null {
  return file === null ? null : { flag: `--${name}${origin(name)}`, file };
}

/** A loaded module keeps up to four file descriptors, and half of them must remain for other uses. */
function defaultMaxCachedModules({ maxCachedModules }: Settings): number {
  return Math.min(maxCachedModules, Math.ceil(maxFileDescriptors() / 8));
}

/** @throws ConfigError flag-invalid if --artifact-key-file is unusable */
export function engineOptions(config: Settings): EngineOptions {
  return {
    cacheDir: config.cacheDir,
    artifactKey: readArtifactKey(config),
    trustCacheDir: config.trustCacheDir,
    engineWorkers: config.engineWorkers,
    memoryLimitBytes: config.moduleMemoryBytes,
    stackLimitBytes: config.moduleStackBytes,
    // Higher than Crossplane's limit, so that an oversized response can be parsed and the error can
    // name its largest parts.
    maxResponseBytes: 4 * maxReceivableBytes,
    maxConcurrentRuns: config.maxConcurrentRuns,
    maxTotalRunMemoryBytes: config.maxTotalRunMemoryBytes,
    maxRunMemoryBytes: config.maxRunMemoryBytes,
    keepsIdleModules: config.enableMemoryCache,
    maxCachedModules: config.isGiven("max-cached-modules")
      ? config.maxCachedModules
      : defaultMaxCachedModules(config),
    maxCachedCodeBytes: config.maxCachedCodeBytes,
    maxEnvSnapshotBytes: config.maxEnvSnapshotBytes,
    maxTotalCompileMemoryBytes: config.maxTotalCompileMemoryBytes,
    compileBudget: config.compileBudget,
    maxConcurrentCompiles: config.maxConcurrentCompiles,
    timeoutLimitMs: config.moduleTimeoutMs,
    snapshots: config.snapshots,
    fastFirstCompile: config.fastFirstCompile,
    incrementalCompile: config.incrementalCompile,
  };
}

/** Settings for checking signed module manifests. */
export interface PresenceSettings {
  readonly mode: "audit" | "enforce";
  readonly coordinate: string;
  readonly keysFile: string;
  readonly inboxDir: string | null;
  readonly stateDir: string | null;
  readonly reservedAliases: readonly string[];
}

/**
 * Validates the signed manifest flags. Returns null if the check is disabled.
 * @param isServer only a server needs the inbox and the state directory
 * @throws ConfigError flag-invalid, also if related flags are set without --signed-manifests, so
 * that the check is never disabled by omission
 */
export function presenceSettings(
  config: Settings,
  isServer: boolean,
): PresenceSettings | null {
  const { reservedAliases, signedManifests: mode } = config;
  if (mode === "off") return null;
  const names = Object.keys(presenceFlags) as (keyof typeof presenceFlags)[];
  if (mode === null) {
    const given =
      names.find((name) => config[presenceFlags[name]] !== null) ??
      (reservedAliases.length > 0 ? "reserved-alias" : undefined);
    if (given === undefined) return null;
    throw new ConfigError(
      "flag-invalid",
      `--${given}${config.origin(given)} is set and --signed-manifests (SIGNED_MANIFESTS) is not: set that to enforce or audit, or to off to disable the check`,
    );
  }
  const needed = names.filter((name) => isServer || !name.endsWith("-dir"));
  const missing = needed.find((name) => config[presenceFlags[name]] === null);
  const { hostCoordinate: coordinate, signedManifestKeys: keysFile } = config;
  if (missing !== undefined || coordinate === null || keysFile === null) {
    throw new ConfigError(
      "flag-invalid",
      `--signed-manifests${config.origin("signed-manifests")} is ${mode}, and needs --${missing ?? "host-coordinate"}`,
    );
  }
  return {
    mode,
    coordinate,
    keysFile,
    reservedAliases,
    inboxDir: config.signedManifestDir,
    stateDir: config.signedManifestStateDir,
  };
}

const presenceFlags = {
  "host-coordinate": "hostCoordinate",
  "signed-manifest-keys": "signedManifestKeys",
  "signed-manifest-dir": "signedManifestDir",
  "signed-manifest-state-dir": "signedManifestStateDir",
} as const satisfies Partial<Record<FlagName, keyof Config>>;

/**
 * The transport settings for registries: plain HTTP hosts, token servers and CAs.
 * @throws ConfigError flag-invalid if a --registry-ca file is unusable
 */
export function schemeOptions(config: Settings): SchemeOptions {
  const origin = config.origin("registry-ca");
  return {
    insecureHosts: config.insecureRegistries,
    tokenServers: config.tokenServers,
    registryCas: new Map(
      config.registryCas.map(({ host, file }) => [
        host,
        readCa(file, `--registry-ca${origin} ${host}`),
      ]),
    ),
  };
}

/**
 * The settings for the HTTP requests of modules.
 * @throws ConfigError flag-invalid
 */
export function egressOptions(
  config: Settings,
  env: Environment,
  clock: Clock,
): Omit<EgressOptions, "clock" | "metrics"> {
  const { egressCaFile, egressProxy, egressProxyDns, origin } = config;
  if (egressProxyDns && egressProxy === null)
    throw new ConfigError(
      "flag-invalid",
      `--egress-proxy-dns${origin("egress-proxy-dns")} requires --egress-proxy`,
    );
  return {
    env,
    maxRequests: config.egressMaxRequests,
    ratePerMinute: config.egressRatePerMinute,
    rateBurst: config.egressRateBurst,
    ...(egressProxy !== null && {
      proxy: {
        server: egressProxy,
        isBypassed: readProxyBypass(env),
        resolvesNames: egressProxyDns,
      },
    }),
    ...(egressCaFile !== null && {
      secureContext: createTrustContext(
        readCa(egressCaFile, `--egress-ca${origin("egress-ca")}`),
        env,
        clock,
      ),
    }),
  };
}

export function loaderOptions(
  config: Config,
  scheme: SchemeOptions,
  env: Environment,
): LoaderOptions {
  return {
    ...scheme,
    mirrors: config.registryMirrors,
    mirrorOnly: config.registryMirrorOnly,
    moduleDir: config.moduleDir,
    maxModuleBytes: config.maxModuleBytes,
    cacheDir: config.cacheDir,
    tags: {
      resolveIntervalMs: config.tagResolveIntervalMs,
      maxStalenessMs: config.maxTagStalenessMs,
    },
    accessRecheckIntervalMs: config.accessRecheckIntervalMs,
    dockerConfigFile: dockerConfigFileOf(env),
    env,
  };
}

/** The modules of --warm-modules. */
export interface WarmModules {
  readonly sources: readonly ModuleSource[];
  /**
   * A warning for each reference that is skipped because it has no digest. Skipping a module only
   * slows its first request.
   */
  readonly unpinned: readonly string[];
}

/** @throws ConfigError flag-invalid */
export function warmSources(
  { warmModules, moduleDir, origin }: Settings,
  parsers: SourceParsers,
): WarmModules {
  const unpinned: string[] = [];
  const sources = warmModules.flatMap((text): ModuleSource[] => {
    const subject = `--warm-modules${origin("warm-modules")} ${quoted(text)}`;
    const refuse = (reason: string) =>
      new ConfigError("flag-invalid", `${subject}: ${reason}`);
    if (text.startsWith("path:")) {
      if (moduleDir === null)
        throw refuse("a file needs --module-dir (MODULE_DIR)");
      const path = text.slice("path:".length);
      return [{ type: "Path", path, manifestPath: null }];
    }
    const ref = parsers.parseReference(text);
    if (ref.kind === "error") throw refuse(ref.message);
    if (ref.value.digest === null) {
      unpinned.push(
        `${subject}: expected a reference with a digest, or path:<file>`,
      );
      return [];
    }
    const pinned = { expectedDigest: null, credentials: null };
    return [{ type: "OCI", ref: ref.value, ...pinned }];
  });
  return { sources, unpinned };
}

/**
 * Checks that `--module-dir` exists, before the server reports ready or a command reports a `Path`
 * module as missing.
 * @throws ConfigError flag-invalid
 */
export function requireModuleDir({ moduleDir, origin }: Settings): void {
  if (moduleDir === null) return;
  const refuse = (reason: string, cause?: unknown) => {
    const message = `--module-dir${origin("module-dir")}: ${reason}`;
    return new ConfigError("flag-invalid", message, { cause });
  };
  let isDirectory: boolean;
  try {
    isDirectory = statSync(moduleDir).isDirectory();
  } catch (cause) {
    throw refuse(errorText(cause), cause);
  }
  if (isDirectory) return;
  throw refuse(`expected a directory, got ${moduleDir}`);
}

/** Larger than the bundle of all public CAs. */
const maxCaBytes = 1024 * 1024;

/**
 * @param flag the prefix for error messages
 * @throws ConfigError flag-invalid
 */
export function readCa(file: string, flag: string): string {
  const refuse = (reason: string, cause?: unknown) =>
    new ConfigError("flag-invalid", `${flag}: ${reason}`, { cause });
  let pem: string;
  try {
    pem = asUtf8(readBoundedFileSync(file, maxCaBytes)).toString();
  } catch (cause) {
    throw refuse(errorText(cause), cause);
  }
  const bundle = readPem(pem);
  const certificates = certificatesIn(bundle);
  try {
    // Parse now: an invalid certificate would later either fail every connection or be silently
    // ignored.
    for (const certificate of certificates) new X509Certificate(certificate);
    createSecureContext({ ca: pem });
  } catch (cause) {
    throw refuse(`${file} does not parse: ${errorText(cause)}`, cause);
  }
  if (certificates.length === 0)
    throw refuse(
      [
        `expected certificates in PEM in ${file}, got none`,
        ...ignoredBlockWarnings(pem),
      ].join("; "),
    );
  // Other PEM blocks and truncated certificates would be silently ignored.
  if (certificates.length !== bundle.blocks.length + bundle.damaged.length)
    throw refuse(
      `expected nothing but certificates in PEM in ${file}, got a truncated certificate or other data`,
    );
  return pem;
}

/** The size of the HMAC's output. */
const minKeyBytes = 32;
const maxKeyBytes = 64 * 1024;

/** @throws ConfigError flag-invalid */
export function readArtifactKey({
  artifactKeyFile: file,
  origin,
}: Settings): Uint8Array | null {
  if (file === null) return null;
  const refuse = (reason: string, cause?: unknown) => {
    const message = `--artifact-key-file${origin("artifact-key-file")}: ${reason}`;
    return new ConfigError("flag-invalid", message, { cause });
  };
  let key: Uint8Array;
  try {
    key = readBoundedFileSync(file, maxKeyBytes);
  } catch (cause) {
    throw refuse(errorText(cause), cause);
  }
  if (key.length >= minKeyBytes) return key;
  throw refuse(
    `expected at least ${minKeyBytes} bytes in ${file}, got ${key.length}`,
  );
}
