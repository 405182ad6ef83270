import { availableParallelism, totalmem } from "node:os";

import { type Command, Option } from "commander";

import { quoted, WasmFunctionError } from "../common/errors.js";
import type { Proxy } from "../util/proxies.js";
import type { RegistryCa } from "../loader/reference/index.js";
import {
  parseAddress,
  parseAliases,
  parseBoolean,
  parseCoordinate,
  parseProxyUrl,
  parseCas,
  parseDurationMs,
  parseHostPairs,
  parseHosts,
  parseList,
  parseMirrorPairs,
  parseMode,
  parseNanos,
  parseOnOff,
  parseOptionalAddress,
  parsePath,
  parsePeers,
  parseProfile,
  parseSize,
  parseTimeoutMs,
  parseInteger,
  type FlagParser,
  type SignedManifestsMode,
} from "./flag-values.js";
import type { CommandFlags } from "./flag-groups.js";
import { flags, type Flag, type FlagName } from "./flags.js";

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

/** A sanity limit: more threads than cores add no throughput. */
const maxEngineWorkers = 1_024;
/** A tenant may occupy every worker, and a pod without a CPU limit sees all of its node's cores. */
const maxDefaultEngineWorkers = 4;

export function defaultEngineWorkers(): number {
  return Math.min(availableParallelism(), maxDefaultEngineWorkers);
}

/** The parsed and validated flags. Sizes are in bytes, times in milliseconds. */
export interface Config {
  readonly address: { readonly host: string | null; readonly port: number };
  readonly insecure: boolean;
  readonly tlsCertsDir: string | null;
  readonly metricsByModule: boolean;
  /** Null disables the endpoint. The same applies to `healthAddress`. */
  readonly metricsAddress: {
    readonly host: string | null;
    readonly port: number;
  } | null;
  readonly healthAddress: {
    readonly host: string | null;
    readonly port: number;
  } | null;
  readonly debug: boolean;
  readonly maxReceiveBytes: number;
  /** 0 = no budget. Only `serve` applies it; see `memory-budget.ts`. */
  readonly memoryBudgetBytes: number;
  readonly maxRequestMemoryBytes: number;
  /** 0 = no limit. */
  readonly maxConnectionAgeMs: number;
  readonly maxConnectionAgeGraceMs: number;
  readonly ttlNanos: bigint;
  /** 0 = no minimum. */
  readonly minModuleTtlNanos: bigint;
  /** An absolute path. */
  readonly moduleDir: string | null;
  readonly maxModuleBytes: number;
  readonly allowUnpinnedTags: boolean;
  readonly moduleFromProfile: "restricted" | null;
  readonly tagResolveIntervalMs: number;
  readonly maxTagStalenessMs: number;
  readonly accessRecheckIntervalMs: number;
  /** Each entry is `host` or `host:port`. */
  readonly insecureRegistries: readonly string[];
  readonly registryCas: readonly RegistryCa[];
  /** Maps a registry to its token server. */
  readonly tokenServers: ReadonlyMap<string, string>;
  /** Maps a registry to its mirror. */
  readonly registryMirrors: ReadonlyMap<string, string>;
  readonly registryMirrorOnly: boolean;
  readonly warmModules: readonly string[];
  /** As the operator wrote them. */
  readonly ownRepositories: readonly string[];
  /** An absolute path. */
  readonly sandboxPolicyFile: string | null;
  /** An absolute path. */
  readonly cosignKey: string | null;
  /** An absolute path. */
  readonly cosignTrustedRoot: string | null;
  /** An absolute path. */
  readonly compiledCodePublicKey: string | null;
  /** Null = unset, which disables the check. */
  readonly signedManifests: SignedManifestsMode | null;
  readonly hostCoordinate: string | null;
  /** An absolute path, as are the two directories below. */
  readonly signedManifestKeys: string | null;
  readonly signedManifestDir: string | null;
  readonly signedManifestStateDir: string | null;
  readonly reservedAliases: readonly string[];
  readonly moduleTimeoutMs: number;
  /** The timeout as the operator wrote it, for messages. */
  readonly moduleTimeoutText: string;
  readonly moduleMemoryBytes: number;
  /** The memory limit as a Kubernetes quantity, for messages. */
  readonly moduleMemoryText: string;
  readonly moduleStackBytes: number;
  /** 0 = unbounded. */
  readonly maxConcurrentRuns: number;
  /** 0 = unbounded. */
  readonly maxTotalRunMemoryBytes: number;
  readonly maxConcurrentCompiles: number;
  /** 0 = unbounded. */
  readonly maxTotalCompileMemoryBytes: number;
  readonly fastFirstCompile: boolean;
  /** Whether a new version of a module reuses compiled code of earlier ones. */
  readonly incrementalCompile: boolean;
  readonly egressMaxRequests: number;
  /** 0 = unbounded. */
  readonly egressRatePerMinute: number;
  /** 0 = `egressRatePerMinute`. */
  readonly egressRateBurst: number;
  /** May contain a password. */
  readonly egressProxy: Proxy | null;
  readonly egressProxyDns: boolean;
  /** An absolute path. */
  readonly egressCaFile: string | null;
  readonly snapshots: boolean;
  readonly engineWorkers: number;
  readonly enableMemoryCache: boolean;
  /** 0 = unbounded. */
  readonly maxCachedModules: number;
  /** 0 = unbounded. */
  readonly maxCachedCodeBytes: number;
  /** 0 = unbounded. */
  readonly maxEnvSnapshotBytes: number;
  /** An absolute path. */
  readonly cacheDir: string;
  /** 0 = unbounded. */
  readonly maxCacheBytes: number;
  readonly artifactKeyFile: string | null;
  readonly trustCacheDir: boolean;
  /** Null = compiled code is not served. */
  readonly peerAddress: Config["address"] | null;
  readonly peers: readonly { readonly host: string; readonly port: number }[];
  readonly peerTimeoutMs: number;
  /** An absolute path; null disables recording. */
  readonly recordDir: string | null;
  /** The maximum number of recorded XRs per module. */
  readonly recordMax: number;
  readonly recordMaxBytes: number;
  /** 0 = no response cache. */
  readonly responseCacheBytes: number;
}

/** Thrown for an invalid flag or environment variable. The process must not start. */
export class ConfigError extends WasmFunctionError<"flag-invalid"> {
  override readonly name = "ConfigError";
}

/** Environment variables. An empty value is treated as unset. */
export type Environment = Readonly<Record<string, string | undefined>>;

const allNames: readonly FlagName[] = flags.map(({ name }) => name);

/** For each command, the flags that it also reads from environment variables. */
const envFlags = new WeakMap<Command, readonly FlagName[]>();

/**
 * Declares flags from the table on a command: all of them for `serve`, or the named ones for other
 * commands. A boolean flag accepts `--name`, `--no-name` and, as in Go, `--name=false`, but not
 * `--name false`. The last occurrence wins.
 */
export function addFlags(
  command: Command,
  { names, commandLineOnly = [] }: CommandFlags = { names: allNames },
): Command {
  envFlags.set(command, [...(envFlags.get(command) ?? []), ...names]);
  const declared: readonly Flag[] = flags.filter(
    ({ name }) => names.includes(name) || commandLineOnly.includes(name),
  );
  for (const flag of declared) {
    const short = flag.short === undefined ? "" : `-${flag.short}, `;
    const value = flag.unit === null ? "" : ` <${flag.unit}>`;
    const notes = [
      ...(names.some((name) => name === flag.name) ? [flag.env] : []),
      ...defaultNotes(flag),
    ].join(", ");
    const commandHelp = names === allNames ? undefined : flag.cliHelp;
    const help = `${commandHelp ?? flag.help}${notes && ` (${notes})`}`;
    // Hidden options get a group too, because help lists groups in order of first appearance.
    const add = (text: string, description?: string) => {
      const option = new Option(text, description);
      if (description === undefined) option.hideHelp();
      if (flag.repeatable) option.argParser(appendValue);
      command.addOption(option.helpGroup(`${flag.group}:`));
    };
    add(`${short}--${flag.name}${value}`, help);
    if (flag.unit === null) add(`--no-${flag.name}`);
    if (flag.alias !== undefined) add(`--${flag.alias}${value}`);
  }
  acceptBooleanValues(command, declared);
  return command;
}

/** What the help says about a flag's default: nothing if it has none. */
function defaultNotes(flag: Flag): string[] {
  if (flag.derived) return ["default derived from --memory-budget"];
  return flag.default === null ? [] : [`default ${flag.default}`];
}

/**
 * Rewrites `--name=true` and `--name=false` to `--name` and `--no-name` before the command parses
 * them.
 */
function acceptBooleanValues(
  command: Command,
  declared: readonly Flag[],
): void {
  const names = new Map<string, string>();
  for (const { name, short, unit } of declared) {
    if (unit !== null) continue;
    names.set(`--${name}`, name);
    if (short !== undefined) names.set(`-${short}`, name);
  }
  const normalize = (argument: string): string => {
    const [option = "", ...rest] = argument.split("=");
    const name = names.get(option);
    if (name === undefined || rest.length === 0) return argument;
    const text = rest.join("=");
    const value = parseBoolean(text);
    if (value.kind === "ok") return `--${value.value ? "" : "no-"}${name}`;
    throw refusal(`--${name}`, value.expected, text);
  };
  const parseOptions = command.parseOptions.bind(command);
  command.parseOptions = (argv) => {
    const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
    return parseOptions([
      ...argv.slice(0, end).map(normalize),
      ...argv.slice(end),
    ]);
  };
}

/**
 * Builds the configuration from a parsed command (see {@link addFlags}) and the environment. A flag
 * that the command does not declare keeps its default, even if its environment variable is set.
 * @throws ConfigError flag-invalid
 */
export function configFrom(command: Command, env: Environment): Config {
  const optional = <T>(name: FlagName, parse: FlagParser<T>): T | null =>
    readFlag(name, parse, command, env);
  const required = <T>(name: FlagName, parse: FlagParser<T>): T =>
    optional(name, parse) ?? throwUnset(name);
  const unboundedOrSize = parseSize("MB", {
    minBytes: mib,
    maxBytes: 1024 * gib,
    orZero: true,
  });
  const timeout = required("module-timeout", parseTimeoutMs);
  const memory = required(
    "module-memory-limit",
    parseSize("MB", { minBytes: 64 * kib, maxBytes: 64 * gib }),
  );
  return Object.freeze<Config>({
    address: Object.freeze(required("address", parseAddress)),
    insecure: required("insecure", parseBoolean),
    tlsCertsDir: optional("tls-certs-dir", parsePath),
    metricsAddress: Object.freeze(
      optional("metrics-address", parseOptionalAddress),
    ),
    healthAddress: Object.freeze(
      optional("health-address", parseOptionalAddress),
    ),
    metricsByModule: required("metrics-by-module", parseBoolean),
    debug: required("debug", parseBoolean),
    maxReceiveBytes: required(
      "max-recv-message-size",
      parseSize("MB", { minBytes: mib, maxBytes: 2047 * mib }),
    ).bytes,
    memoryBudgetBytes:
      optional("memory-budget", unboundedOrSize)?.bytes ??
      containerLimitBytes() ??
      0,
    maxRequestMemoryBytes:
      optional(
        "max-request-memory",
        parseSize("MB", { minBytes: mib, maxBytes: 1024 * gib }),
      )?.bytes ?? Math.floor((containerLimitBytes() ?? totalmem()) / 8),
    responseCacheBytes: required(
      "response-cache-size",
      parseSize("MB", { minBytes: mib, maxBytes: 64 * gib, orZero: true }),
    ).bytes,
    maxConnectionAgeMs: required("max-connection-age", parseDurationMs),
    maxConnectionAgeGraceMs: required(
      "max-connection-age-grace",
      parseDurationMs,
    ),
    ttlNanos: required("ttl", parseNanos),
    minModuleTtlNanos: required("min-module-ttl", parseNanos),
    moduleDir: optional("module-dir", parsePath),
    maxModuleBytes: required(
      "max-module-size",
      parseSize("MB", { minBytes: kib, maxBytes: 2047 * mib }),
    ).bytes,
    allowUnpinnedTags: required("allow-unpinned-tags", parseBoolean),
    moduleFromProfile: optional("module-from-profile", parseProfile),
    tagResolveIntervalMs: required("tag-resolve-interval", parseDurationMs),
    maxTagStalenessMs: required("max-tag-staleness", parseDurationMs),
    accessRecheckIntervalMs: required(
      "access-recheck-interval",
      parseDurationMs,
    ),
    insecureRegistries: Object.freeze(
      optional("insecure-registry", parseHosts) ?? [],
    ),
    registryCas: Object.freeze(optional("registry-ca", parseCas) ?? []),
    tokenServers:
      optional("registry-token-server", parseHostPairs) ??
      new Map<string, string>(),
    registryMirrors:
      optional("registry-mirror", parseMirrorPairs) ??
      new Map<string, string>(),
    registryMirrorOnly: required("registry-mirror-only", parseBoolean),
    ownRepositories: Object.freeze(optional("own-repository", parseList) ?? []),
    warmModules: Object.freeze(optional("warm-modules", parseList) ?? []),
    sandboxPolicyFile: optional("sandbox-policy-file", parsePath),
    cosignKey: optional("cosign-key", parsePath),
    cosignTrustedRoot: optional("cosign-trusted-root", parsePath),
    compiledCodePublicKey: optional("compiled-code-public-key", parsePath),
    signedManifests: optional("signed-manifests", parseMode),
    hostCoordinate: optional("host-coordinate", parseCoordinate),
    signedManifestKeys: optional("signed-manifest-keys", parsePath),
    signedManifestDir: optional("signed-manifest-dir", parsePath),
    signedManifestStateDir: optional("signed-manifest-state-dir", parsePath),
    reservedAliases: Object.freeze(
      optional("reserved-alias", parseAliases) ?? [],
    ),
    moduleTimeoutMs: timeout.ms,
    moduleTimeoutText: timeout.text,
    moduleMemoryBytes: memory.bytes,
    moduleMemoryText: memory.text,
    moduleStackBytes: required(
      "module-stack-limit",
      parseSize("KB", { minBytes: 64 * kib, maxBytes: 64 * mib }),
    ).bytes,
    egressMaxRequests: required("egress-max-requests", parseInteger(1)),
    egressRatePerMinute: required(
      "egress-rate-limit-per-minute",
      parseInteger(0),
    ),
    egressRateBurst: required("egress-rate-limit-burst", parseInteger(0)),
    egressProxy: optional("egress-proxy", parseProxyUrl),
    egressProxyDns: required("egress-proxy-dns", parseBoolean),
    egressCaFile: optional("egress-ca", parsePath),
    maxConcurrentRuns: required("max-concurrent-runs", parseInteger(0)),
    maxTotalRunMemoryBytes: required("max-total-run-memory", unboundedOrSize)
      .bytes,
    maxTotalCompileMemoryBytes: required(
      "max-total-compile-memory",
      unboundedOrSize,
    ).bytes,
    maxConcurrentCompiles: required("max-concurrent-compiles", parseInteger(1)),
    fastFirstCompile: required("fast-first-compile", parseBoolean),
    incrementalCompile: required("incremental-compile", parseOnOff),
    snapshots: required("snapshots", parseOnOff),
    engineWorkers:
      optional("engine-workers", parseInteger(1, maxEngineWorkers)) ??
      defaultEngineWorkers(),
    enableMemoryCache: required("enable-memory-cache", parseBoolean),
    maxCachedModules: required("max-cached-modules", parseInteger(0)),
    maxCachedCodeBytes: required("max-cached-code-size", unboundedOrSize).bytes,
    maxEnvSnapshotBytes: required("max-env-snapshot-size", unboundedOrSize)
      .bytes,
    cacheDir: required("cache-dir", parsePath),
    maxCacheBytes: required("max-cache-size", unboundedOrSize).bytes,
    artifactKeyFile: optional("artifact-key-file", parsePath),
    trustCacheDir: required("trust-cache-dir", parseBoolean),
    peerAddress: Object.freeze(optional("peer-address", parseOptionalAddress)),
    peers: Object.freeze(optional("peers", parsePeers) ?? []),
    peerTimeoutMs: required("peer-timeout", parseTimeoutMs).ms,
    recordDir: optional("record-dir", parsePath),
    recordMax: required("record-max", parseInteger(1)),
    recordMaxBytes: required(
      "record-max-size",
      parseSize("MB", { minBytes: mib, maxBytes: 64 * gib }),
    ).bytes,
  });
}

/**
 * The suffix for a flag's name in messages: its environment variable, such as ` (MODULE_DIR)`, or
 * "" if the value came from the command line.
 */
export function originOf(name: FlagName, command: Command): string {
  const flag = findFlag(name);
  if (flag === undefined || commandLineValue(flag, command) !== undefined)
    return "";
  return ` (${flag.env})`;
}

/** Whether a flag is set on the command line or in the environment. */
export function isGiven(
  name: FlagName,
  command: Command,
  env: Environment,
): boolean {
  const flag = findFlag(name);
  return flag !== undefined && explicitValue(flag, command, env) !== undefined;
}

/**
 * Returns a flag's command-line value, or else its environment variable if the command reads that
 * variable.
 */
function explicitValue(
  flag: Flag,
  command: Command,
  env: Environment,
): string | undefined {
  const readsEnv = envFlags.get(command)?.some((name) => name === flag.name);
  return (
    commandLineValue(flag, command) ??
    (readsEnv ? nonEmpty(env[flag.env]) : undefined)
  );
}

/** Returns `null` if the flag is unset and has no default. */
function readFlag<T>(
  name: FlagName,
  parse: FlagParser<T>,
  command: Command,
  env: Environment,
): T | null {
  const flag = findFlag(name);
  if (flag === undefined) return throwUnset(name);
  const text = explicitValue(flag, command, env) ?? flag.default;
  if (text === null) return null;
  const result = parse(text);
  if (result.kind === "ok") return result.value;
  // Everything before the last "@" of a URL may be a password.
  const shown = flag.unit === "url" ? text.replace(/^.*@/su, "***@") : text;
  throw refusal(`--${name}${originOf(name, command)}`, result.expected, shown);
}

function findFlag(name: FlagName): Flag | undefined {
  return flags.find((each) => each.name === name);
}

/** The command-line value, under the flag's name or its alias. */
function commandLineValue(
  { name, alias }: Flag,
  command: Command,
): string | undefined {
  return optionText(command, name) ?? optionText(command, alias);
}

function refusal(flag: string, expected: string, text: string): ConfigError {
  return new ConfigError(
    "flag-invalid",
    `${flag}: expected ${expected}, got ${quoted(text)}`,
  );
}

/** An option's value as a string. Boolean flags become "true" or "false". */
function optionText(
  command: Command,
  name: string | undefined,
): string | undefined {
  if (name === undefined) return undefined;
  const attribute = name.replace(/-(.)/g, (_, letter: string) =>
    letter.toUpperCase(),
  );
  const value: unknown = command.getOptionValue(attribute);
  if (typeof value === "boolean") return String(value);
  return typeof value === "string" ? value : undefined;
}

function appendValue(value: string, before: string | undefined): string {
  return before === undefined ? value : `${before},${value}`;
}

function nonEmpty(text: string | undefined): string | undefined {
  return text === "" ? undefined : text;
}

function throwUnset(name: string): never {
  throw new ConfigError("flag-invalid", `--${name} has no value`);
}

/** Null without a cgroup limit, where `constrainedMemory` returns 0 or about 2^63. */
export function containerLimitBytes(): number | null {
  const limitBytes = process.constrainedMemory();
  const isLimited = limitBytes > 0 && Number.isSafeInteger(limitBytes);
  return isLimited ? Math.min(limitBytes, totalmem()) : null;
}
