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
  parsePageAddress,
  parsePath,
  parsePeers,
  parseProfile,
  parseSize,
  parseTimeoutMs,
  parseWholeNumber,
  type FlagParser,
  type SignedManifestsMode,
} from "./flag-values.js";
import type { CommandFlags } from "./flag-groups.js";
import { flags, type Flag, type FlagName } from "./flags.js";

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

/** Threads beyond the machine's cores only take turns. */
const maxEngineWorkers = 1_024;

/** The flags, read and checked. Sizes in bytes, times in milliseconds. */
export interface Config {
  readonly address: { readonly host: string | null; readonly port: number };
  readonly insecure: boolean;
  readonly tlsCertsDir: string | null;
  readonly metricsByModule: boolean;
  /** Null = the page is not served, as with the next one. */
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
  readonly maxRequestMemoryBytes: number;
  /** 0 = never. */
  readonly maxConnectionAgeMs: number;
  readonly maxConnectionAgeGraceMs: number;
  readonly ttlNanos: bigint;
  /** 0 = no minimum. */
  readonly minModuleTtlNanos: bigint;
  /** Absolute. */
  readonly moduleDir: string | null;
  readonly maxModuleBytes: number;
  readonly allowUnpinnedTags: boolean;
  readonly moduleFromProfile: "restricted" | null;
  readonly tagResolveIntervalMs: number;
  readonly maxTagStalenessMs: number;
  readonly accessRecheckIntervalMs: number;
  /** Each `host` or `host:port`. */
  readonly insecureRegistries: readonly string[];
  readonly registryCas: readonly RegistryCa[];
  /** By registry. */
  readonly tokenServers: ReadonlyMap<string, string>;
  /** Where the repositories of a registry are, too, by registry. */
  readonly registryMirrors: ReadonlyMap<string, string>;
  readonly registryMirrorOnly: boolean;
  readonly warmModules: readonly string[];
  /** Absolute. */
  readonly sandboxPolicyFile: string | null;
  /** Absolute, as the next one. */
  readonly cosignKey: string | null;
  readonly cosignTrustedRoot: string | null;
  /** Absolute. */
  readonly compiledCodePublicKey: string | null;
  /** Null = unset, which is off. */
  readonly signedManifests: SignedManifestsMode | null;
  readonly hostCoordinate: string | null;
  /** Absolute, as the next two. */
  readonly signedManifestKeys: string | null;
  readonly signedManifestDir: string | null;
  readonly signedManifestStateDir: string | null;
  readonly reservedAliases: readonly string[];
  readonly moduleTimeoutMs: number;
  /** In the operator's own notation. */
  readonly moduleTimeoutText: string;
  readonly moduleMemoryBytes: number;
  /** As a Kubernetes quantity. */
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
  /** 0 = unbounded. */
  readonly egressRatePerMinute: number;
  /** 0 = as many as in a minute. */
  readonly egressRateBurst: number;
  /** Contains a secret. */
  readonly egressProxy: Proxy | null;
  readonly egressProxyDns: boolean;
  /** Absolute. */
  readonly egressCaFile: string | null;
  readonly snapshots: boolean;
  readonly engineWorkers: number;
  readonly enableMemoryCache: boolean;
  /** 0 = unbounded. */
  readonly maxCachedModules: number;
  /** 0 = unbounded. */
  readonly maxCachedCodeBytes: number;
  /** Absolute. */
  readonly cacheDir: string;
  /** 0 = unbounded. */
  readonly maxCacheBytes: number;
  readonly artifactKeyFile: string | null;
  readonly trustCacheDir: boolean;
  /** Null = compiled code is not served. */
  readonly peerAddress: Config["address"] | null;
  readonly peers: readonly { readonly host: string; readonly port: number }[];
  readonly peerTimeoutMs: number;
  /** Absolute; null = no request is recorded. */
  readonly recordDir: string | null;
  /** Composite resources of one module. */
  readonly recordMax: number;
  readonly recordMaxBytes: number;
  /** 0 = no response cache. */
  readonly responseCacheBytes: number;
}

/** Thrown when a flag or variable cannot be honoured; the process must not start. */
export class ConfigError extends WasmFunctionError<"flag-invalid"> {
  override readonly name = "ConfigError";
}

/** What the environment says; an empty variable counts as unset. */
export type Environment = Readonly<Record<string, string | undefined>>;

const allNames: readonly FlagName[] = flags.map(({ name }) => name);

/** The flags whose environment variables each command reads. */
const envFlags = new WeakMap<Command, readonly FlagName[]>();

/**
 * Declares the flags of the table on a command: all of them, as `serve` has them, or those named, of
 * a command that ends by itself. A switch may be given as `--name`, `--no-name` and, like in Go,
 * `--name=false`, but never as `--name false`; the last one wins.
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
      ...(flag.default === null ? [] : [`default ${flag.default}`]),
    ].join(", ");
    const once = names === allNames ? undefined : flag.onceHelp;
    const help = `${once ?? flag.help}${notes && ` (${notes})`}`;
    // Also those that are not shown: the help has its groups in the order in which they come up.
    const add = (text: string, description?: string) => {
      const option = new Option(text, description);
      if (description === undefined) option.hideHelp();
      if (flag.repeatable) option.argParser(joined);
      command.addOption(option.helpGroup(`${flag.group}:`));
    };
    add(`${short}--${flag.name}${value}`, help);
    if (flag.unit === null) add(`--no-${flag.name}`);
    if (flag.alias !== undefined) add(`--${flag.alias}${value}`);
  }
  readSwitchValues(command, declared);
  return command;
}

/** Has a command take `--name=true` and `--name=false` for `--name` and `--no-name`. */
function readSwitchValues(command: Command, declared: readonly Flag[]): void {
  const names = new Map<string, string>();
  for (const { name, short, unit } of declared) {
    if (unit !== null) continue;
    names.set(`--${name}`, name);
    if (short !== undefined) names.set(`-${short}`, name);
  }
  const spelled = (argument: string): string => {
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
      ...argv.slice(0, end).map(spelled),
      ...argv.slice(end),
    ]);
  };
}

/**
 * The configuration that a parsed command with {@link addFlags} and environment ask for.
 * A flag that it does not have is at its default, whatever its variable says.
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
      optional("metrics-address", parsePageAddress),
    ),
    healthAddress: Object.freeze(optional("health-address", parsePageAddress)),
    metricsByModule: required("metrics-by-module", parseBoolean),
    debug: required("debug", parseBoolean),
    maxReceiveBytes: required(
      "max-recv-message-size",
      parseSize("MB", { minBytes: mib, maxBytes: 2047 * mib }),
    ).bytes,
    maxRequestMemoryBytes:
      optional(
        "max-request-memory",
        parseSize("MB", { minBytes: mib, maxBytes: 1024 * gib }),
      )?.bytes ?? Math.floor(availableMemoryBytes() / 8),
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
    egressRatePerMinute: required(
      "egress-rate-limit-per-minute",
      parseWholeNumber(0),
    ),
    egressRateBurst: required("egress-rate-limit-burst", parseWholeNumber(0)),
    egressProxy: optional("egress-proxy", parseProxyUrl),
    egressProxyDns: required("egress-proxy-dns", parseBoolean),
    egressCaFile: optional("egress-ca", parsePath),
    maxConcurrentRuns: required("max-concurrent-runs", parseWholeNumber(0)),
    maxTotalRunMemoryBytes: required("max-total-run-memory", unboundedOrSize)
      .bytes,
    maxTotalCompileMemoryBytes: required(
      "max-total-compile-memory",
      unboundedOrSize,
    ).bytes,
    maxConcurrentCompiles: required(
      "max-concurrent-compiles",
      parseWholeNumber(1),
    ),
    fastFirstCompile: required("fast-first-compile", parseBoolean),
    incrementalCompile: required("incremental-compile", parseOnOff),
    snapshots: required("snapshots", parseOnOff),
    engineWorkers:
      optional("engine-workers", parseWholeNumber(1, maxEngineWorkers)) ??
      Math.max(1, availableParallelism() - 1),
    enableMemoryCache: required("enable-memory-cache", parseBoolean),
    maxCachedModules: required("max-cached-modules", parseWholeNumber(0)),
    maxCachedCodeBytes: required("max-cached-code-size", unboundedOrSize).bytes,
    cacheDir: required("cache-dir", parsePath),
    maxCacheBytes: required("max-cache-size", unboundedOrSize).bytes,
    artifactKeyFile: optional("artifact-key-file", parsePath),
    trustCacheDir: required("trust-cache-dir", parseBoolean),
    peerAddress: Object.freeze(optional("peer-address", parsePageAddress)),
    peers: Object.freeze(optional("peers", parsePeers) ?? []),
    peerTimeoutMs: required("peer-timeout", parseTimeoutMs).ms,
    recordDir: optional("record-dir", parsePath),
    recordMax: required("record-max", parseWholeNumber(1)),
    recordMaxBytes: required(
      "record-max-size",
      parseSize("MB", { minBytes: mib, maxBytes: 64 * gib }),
    ).bytes,
  });
}

/**
 * What follows a flag's name in messages: ` (MODULE_DIR)`, its variable, unless its value is from the
 * command line.
 */
export function originOf(name: FlagName, command: Command): string {
  const flag = findFlag(name);
  if (flag === undefined || givenText(flag, command) !== undefined) return "";
  return ` (${flag.env})`;
}

/** Whether the command line or the environment has a value for a flag, which else is at its default. */
export function isGiven(
  name: FlagName,
  command: Command,
  env: Environment,
): boolean {
  const flag = findFlag(name);
  return flag !== undefined && setText(flag, command, env) !== undefined;
}

/** The command line's value, else the environment's where the command reads it. */
function setText(
  flag: Flag,
  command: Command,
  env: Environment,
): string | undefined {
  const readsEnv = envFlags.get(command)?.some((name) => name === flag.name);
  return (
    givenText(flag, command) ?? (readsEnv ? nonEmpty(env[flag.env]) : undefined)
  );
}

/** `null` when neither command line, environment nor table has a value. */
function readFlag<T>(
  name: FlagName,
  parse: FlagParser<T>,
  command: Command,
  env: Environment,
): T | null {
  const flag = findFlag(name);
  if (flag === undefined) return throwUnset(name);
  const text = setText(flag, command, env) ?? flag.default;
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

/** What the command line says, under either name. */
function givenText(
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

/** A switch is as if its text had been given. */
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

function joined(value: string, before: string | undefined): string {
  return before === undefined ? value : `${before},${value}`;
}

function nonEmpty(text: string | undefined): string | undefined {
  return text === "" ? undefined : text;
}

function throwUnset(name: string): never {
  throw new ConfigError("flag-invalid", `--${name} has no value`);
}

/** Without a limit the system says 0, or more than there is. */
function availableMemoryBytes(): number {
  const limitBytes = process.constrainedMemory();
  return limitBytes > 0 ? Math.min(limitBytes, totalmem()) : totalmem();
}
