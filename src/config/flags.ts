/** One line of the flag table. */
export interface Flag {
  readonly name: string;
  /** Another spelling that is understood, but not shown. */
  readonly alias?: string;
  /** One letter. */
  readonly short?: string;
  readonly env: string;
  /** `null` = unset. */
  readonly default: string | null;
  /** What its value is; `null` = a switch. */
  readonly unit: string | null;
  readonly help: string;
  /** What commands that end by themselves say instead. */
  readonly onceHelp?: string;
  /** May be given more than once; its values are joined by commas. */
  readonly repeatable?: true;
  readonly group:
    "Cache" | "Egress" | "Limits" | "Modules" | "Policy" | "Server";
}

/** Every flag of `serve`. A flag wins over its environment variable, that over the default. */
// prettier-ignore
export const flags = [
  { name: "address", env: "ADDRESS", default: ":9443", unit: "host:port", group: "Server", help: "where gRPC is served; :port is every address, port 0 a free one" },
  { name: "insecure", env: "INSECURE", default: "false", unit: null, group: "Server", help: "serve without TLS, whatever --tls-certs-dir says" },
  { name: "tls-certs-dir", alias: "tls-server-certs-dir", env: "TLS_SERVER_CERTS_DIR", default: null, unit: "dir", group: "Server", help: "directory of tls.crt, tls.key and ca.crt" },
  { name: "metrics-address", env: "METRICS_ADDRESS", default: ":8080", unit: "host:port", group: "Server", help: "where /metrics is served; :port is every address, port 0 a free one, and --metrics-address= nowhere" },
  { name: "metrics-by-module", env: "METRICS_BY_MODULE", default: "false", unit: null, group: "Server", help: "measure the runs of each module by itself, too: whoever reads the metrics then sees where modules come from" },
  { name: "health-address", env: "HEALTH_ADDRESS", default: ":8081", unit: "host:port", group: "Server", help: "where /livez and /readyz are served; :port is every address, port 0 a free one, and --health-address= nowhere" },
  { name: "max-recv-message-size", env: "MAX_RECV_MESSAGE_SIZE", default: "4", unit: "MB", group: "Server", help: "largest request" },
  { name: "max-request-memory", env: "MAX_REQUEST_MEMORY", default: null, unit: "MB", group: "Server", help: "size of all requests that are being answered, together; more wait to be read. Unset is an eighth of the container's or the machine's memory" },
  { name: "max-connection-age", env: "MAX_CONNECTION_AGE", default: "10m", unit: "duration", group: "Server", help: "when a gRPC connection is asked to end, give or take a tenth, so that its client connects again and finds newer pods; 0 is never" },
  { name: "max-connection-age-grace", env: "MAX_CONNECTION_AGE_GRACE", default: "2m", unit: "duration", group: "Server", help: "how long the calls on such a connection may still take" },
  { name: "ttl", env: "TTL", default: "60s", unit: "duration", group: "Server", help: "how long Crossplane may reuse what the runtime itself answers, and answers of modules that give no meta" },
  { name: "min-module-ttl", env: "MIN_MODULE_TTL", default: "10s", unit: "duration", group: "Server", help: "minimum response TTL of a module chosen by module.from; a shorter non-zero TTL is raised to it, and 0 disables the minimum" },
  { name: "response-cache-size", env: "RESPONSE_CACHE_SIZE", default: "64", unit: "MB", group: "Server", help: "memory for the cached responses of steps that set responseCache; 0 disables the cache" },
  { name: "debug", short: "d", env: "DEBUG", default: "false", unit: null, group: "Server", help: "log more, as text for people instead of JSON" },
  { name: "module-dir", env: "MODULE_DIR", default: null, unit: "dir", group: "Modules", help: "directory of Path modules; unset refuses them" },
  { name: "max-module-size", env: "MAX_MODULE_SIZE", default: "128", unit: "MB", group: "Modules", help: "largest module" },
  { name: "allow-unpinned-tags", env: "ALLOW_UNPINNED_TAGS", default: "false", unit: null, group: "Modules", help: "allow OCI references with a tag and no digest" },
  { name: "tag-resolve-interval", env: "TAG_RESOLVE_INTERVAL", default: "0s", unit: "duration", group: "Modules", help: "how long a resolved tag is cached; 0 asks the registry for every request" },
  { name: "max-tag-staleness", env: "MAX_TAG_STALENESS", default: "1h", unit: "duration", group: "Modules", help: "how old the last known digest of a tag may be while its registry does not answer; 0 uses none" },
  { name: "access-recheck-interval", env: "ACCESS_RECHECK_INTERVAL", default: "10m", unit: "duration", group: "Modules", help: "how long a credential that could pull a cached module may use it before the registry is asked again" },
  { name: "insecure-registry", env: "INSECURE_REGISTRY", default: null, unit: "host[:port],…", repeatable: true, group: "Modules", help: "hosts that have no TLS, only plain HTTP; repeatable" },
  { name: "registry-ca", env: "REGISTRY_CA", default: null, unit: "host[:port]=file,…", repeatable: true, group: "Modules", help: "certificate authorities, in PEM, that are trusted for one host besides those that come with Node; repeatable" },
  { name: "registry-token-server", env: "REGISTRY_TOKEN_SERVER", default: null, unit: "host[:port]=host[:port],…", repeatable: true, group: "Modules", help: "a registry and the host that issues its tokens, where that is another one, as with GitLab; repeatable" },
  { name: "registry-mirror", env: "REGISTRY_MIRROR", default: null, unit: "host[:port]=host[:port][/path],…", repeatable: true, group: "Modules", help: "a registry and its mirror, as ghcr.io=registry.example.org/ghcr; modules are pulled from there first, with the runtime's own credential for it; repeatable" },
  { name: "registry-mirror-only", env: "REGISTRY_MIRROR_ONLY", default: "false", unit: null, group: "Modules", help: "never pull from a registry itself that has a mirror" },
  { name: "warm-modules", env: "WARM_MODULES", default: null, unit: "ref,…", repeatable: true, group: "Modules", help: "modules loaded before the runtime is ready: OCI references with a digest, path:<file>; repeatable" },
  { name: "sandbox-policy-file", env: "SANDBOX_POLICY_FILE", default: null, unit: "file", group: "Policy", help: "the operator's Cedar policy, read again when it changes and on SIGHUP; unset grants no module anything", onceHelp: "the operator's Cedar policy; unset grants no module anything" },
  { name: "cosign-key", env: "COSIGN_KEY", default: null, unit: "file", group: "Policy", help: "public keys in PEM, one of which must have signed modules; without --sandbox-policy-file every module, with it those of which it says requireSignature. Read again when it changes", onceHelp: "PEM public keys for verifying cosign signatures. All modules must be signed unless --sandbox-policy-file is set, in which case its requireSignature rules decide" },
  { name: "cosign-trusted-root", env: "COSIGN_TRUSTED_ROOT", default: null, unit: "file", group: "Policy", help: "a trusted_root.json of Sigstore, for signatures without a key by those whom the policy trusts (trustSigner). Read again when it changes", onceHelp: "Sigstore trusted_root.json for verifying keyless signatures of signers that the policy trusts (trustSigner)" },
  { name: "compiled-code-public-key", env: "COMPILED_CODE_PUBLIC_KEY", default: null, unit: "file", group: "Policy", help: "Ed25519 public keys in PEM: machine code that was published beside a module and signed with one of them is run, instead of compiling the module here. Read again when it changes", onceHelp: "Ed25519 public keys in PEM; precompiled code that one of them signed is used instead of compiling the module" },
  { name: "egress-rate-limit-per-minute", env: "EGRESS_RATE_LIMIT_PER_MINUTE", default: "0", unit: "n", group: "Limits", help: "HTTP requests that all runs of one module may make in a minute; 0 is unbounded" },
  { name: "egress-rate-limit-burst", env: "EGRESS_RATE_LIMIT_BURST", default: "0", unit: "n", group: "Limits", help: "how many of them may come at once; 0 is as many as in a minute" },
  { name: "signed-manifests", env: "SIGNED_MANIFESTS", default: null, unit: "mode", group: "Policy", help: "enforce: only modules that a signed module manifest declares run; audit: what enforce would refuse is logged; off, which is what unset is: nothing is checked" },
  { name: "host-coordinate", env: "HOST_COORDINATE", default: null, unit: "name", group: "Policy", help: "which host this is to signed module manifests" },
  { name: "signed-manifest-keys", env: "SIGNED_MANIFEST_KEYS", default: null, unit: "file", group: "Policy", help: "the keys whose signed module manifests are trusted, read again when it changes", onceHelp: "keys whose signed module manifests are trusted" },
  { name: "signed-manifest-dir", env: "SIGNED_MANIFEST_DIR", default: null, unit: "dir", group: "Policy", help: "where signed module manifests are delivered; read only" },
  { name: "signed-manifest-state-dir", env: "SIGNED_MANIFEST_STATE_DIR", default: null, unit: "dir", group: "Policy", help: "where applied signed module manifests are recorded; created when it does not exist" },
  { name: "reserved-alias", env: "RESERVED_ALIAS", default: null, unit: "namespace,…", repeatable: true, group: "Policy", help: "aliases that no signed module manifest may take; repeatable" },
  { name: "module-timeout", env: "MODULE_TIMEOUT", default: "30s", unit: "duration", group: "Limits", help: "ceiling of an Input's limits.timeout" },
  { name: "module-memory-limit", env: "MODULE_MEMORY_LIMIT", default: "512", unit: "MB", group: "Limits", help: "ceiling of an Input's limits.memory" },
  { name: "module-stack-limit", env: "MODULE_STACK_LIMIT", default: "512", unit: "KB", group: "Limits", help: "stack of a run" },
  { name: "max-concurrent-runs", env: "MAX_CONCURRENT_RUNS", default: "0", unit: "n", group: "Limits", help: "runs at once; 0 is as many as the memory pool has room for, 256" },
  { name: "max-total-run-memory", env: "MAX_TOTAL_RUN_MEMORY", default: "0", unit: "MB", group: "Limits", help: "memory of all runs together; 0 is unbounded" },
  { name: "max-concurrent-compiles", env: "MAX_CONCURRENT_COMPILES", default: "1", unit: "n", group: "Limits", help: "large modules compiled at once" },
  { name: "fast-first-compile", env: "FAST_FIRST_COMPILE", default: "false", unit: null, group: "Limits", help: "compile a large module twice: quickly for its first answers, with a less mature compiler, and then optimized" },
  { name: "incremental-compile", env: "INCREMENTAL_COMPILE", default: "on", unit: "on|off", group: "Limits", help: "reuse compiled code across versions of a large module from the same repository" },
  { name: "snapshots", env: "SNAPSHOTS", default: "on", unit: "on|off", group: "Limits", help: "begin runs of Go modules from a snapshot of the started module" },
  { name: "engine-workers", env: "ENGINE_WORKERS", default: null, unit: "n", group: "Limits", help: "threads that run modules; unset is one less than there are cores" },
  { name: "egress-proxy", env: "EGRESS_PROXY", default: null, unit: "url", group: "Egress", help: "proxy for the HTTP requests of modules, as http[s]://[user:password@]host:port; hosts in NO_PROXY bypass it" },
  { name: "egress-proxy-dns", env: "EGRESS_PROXY_DNS", default: "false", unit: null, group: "Egress", help: "let the proxy resolve hostnames that do not resolve locally; their addresses are not checked" },
  { name: "egress-ca", env: "EGRESS_CA", default: null, unit: "file", group: "Egress", help: "additional CA certificates in PEM for the HTTPS requests of modules and for --egress-proxy" },
  { name: "enable-memory-cache", env: "ENABLE_MEMORY_CACHE", default: "true", unit: null, group: "Cache", help: "keep a compiled module in memory for ten minutes after it ran; with --no-enable-memory-cache it is dropped when nothing runs it, and loaded from --cache-dir again" },
  { name: "max-cached-modules", env: "MAX_CACHED_MODULES", default: "0", unit: "n", group: "Cache", help: "compiled modules kept in memory; 0 is unbounded" },
  { name: "cache-dir", env: "CACHE_DIR", default: "/tmp/function-wasm-cache", unit: "dir", group: "Cache", help: "directory where modules, manifests and compiled modules are cached" },
  { name: "max-cache-size", env: "MAX_CACHE_SIZE", default: "0", unit: "MB", group: "Cache", help: "size of --cache-dir above which the least recently used files are deleted; 0 is unbounded" },
  { name: "artifact-key-file", env: "ARTIFACT_KEY_FILE", default: null, unit: "file", group: "Cache", help: "key that authenticates compiled modules across restarts" },
  { name: "trust-cache-dir", env: "TRUST_CACHE_DIR", default: "false", unit: null, group: "Cache", help: "use compiled modules of earlier processes without a key" },
  { name: "record-dir", env: "RECORD_DIR", default: null, unit: "dir", group: "Server", help: "directory where recent requests of each module are recorded, with secrets redacted; unset records none" },
  { name: "record-max", env: "RECORD_MAX", default: "500", unit: "n", group: "Server", help: "how many composite resources of each module have their newest request in --record-dir" },
  { name: "record-max-size", env: "RECORD_MAX_SIZE", default: "256", unit: "MB", group: "Server", help: "size limit of --record-dir; requests that wait to be written may use half as much memory" },
] as const satisfies readonly Flag[];

/** The name of a flag, without its dashes. */
export type FlagName = (typeof flags)[number]["name"];
