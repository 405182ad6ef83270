/** One entry of the flag table. */
export interface Flag {
  readonly name: string;
  /** An alternative name that is accepted but hidden from help. */
  readonly alias?: string;
  /** A single-letter name. */
  readonly short?: string;
  readonly env: string;
  /** `null` = unset. */
  readonly default: string | null;
  /** Set if `--memory-budget` determines the default. `default` then applies only without a budget. */
  readonly derived?: true;
  /** The value's placeholder in help; `null` = a boolean flag. */
  readonly unit: string | null;
  readonly help: string;
  /** The help text for commands other than `serve`, if it differs. */
  readonly cliHelp?: string;
  /** May be given more than once; its values are joined by commas. */
  readonly repeatable?: true;
  readonly group:
    "Cache" | "Egress" | "Limits" | "Modules" | "Policy" | "Server";
}

/** Every flag of `serve`. Precedence: command line, environment variable, default. */
// prettier-ignore
export const flags = [
  { name: "address", env: "ADDRESS", default: ":9443", unit: "host:port", group: "Server", help: "gRPC listen address; :port listens on all interfaces, and port 0 selects a free port" },
  { name: "insecure", env: "INSECURE", default: "false", unit: null, group: "Server", help: "serve without TLS, even if --tls-certs-dir is set" },
  { name: "tls-certs-dir", alias: "tls-server-certs-dir", env: "TLS_SERVER_CERTS_DIR", default: null, unit: "dir", group: "Server", help: "directory with tls.crt, tls.key and ca.crt for mutual TLS" },
  { name: "metrics-address", env: "METRICS_ADDRESS", default: ":8080", unit: "host:port", group: "Server", help: "listen address for /metrics, in the format of --address; --metrics-address= disables the endpoint" },
  { name: "metrics-by-module", env: "METRICS_BY_MODULE", default: "false", unit: null, group: "Server", help: "also export request and run metrics per module, which name every requested module. Without it, the holder label still names the modules and tenants that others waited for" },
  { name: "health-address", env: "HEALTH_ADDRESS", default: ":8081", unit: "host:port", group: "Server", help: "listen address for /livez and /readyz, in the format of --address; --health-address= disables the endpoints" },
  { name: "max-recv-message-size", env: "MAX_RECV_MESSAGE_SIZE", default: "4", unit: "MB", group: "Server", help: "maximum size of a gRPC request" },
  { name: "max-request-memory", env: "MAX_REQUEST_MEMORY", default: null, derived: true, unit: "MB", group: "Server", help: "maximum total size of in-flight requests and unsent responses; further calls wait. Without a memory budget, the default is one eighth of the available memory" },
  { name: "max-connection-age", env: "MAX_CONNECTION_AGE", default: "10m", unit: "duration", group: "Server", help: "age, with 10% jitter, at which a gRPC connection is closed gracefully so that the client reconnects and finds new pods; 0 disables the limit" },
  { name: "max-connection-age-grace", env: "MAX_CONNECTION_AGE_GRACE", default: "2m", unit: "duration", group: "Server", help: "time that in-flight calls get to finish after --max-connection-age" },
  { name: "ttl", env: "TTL", default: "60s", unit: "duration", group: "Server", help: "TTL of the runtime's own responses, and of module responses without meta" },
  { name: "min-module-ttl", env: "MIN_MODULE_TTL", default: "10s", unit: "duration", group: "Server", help: "minimum response TTL of a module chosen by module.from; a shorter non-zero TTL is raised to it, and 0 disables the minimum" },
  { name: "response-cache-size", env: "RESPONSE_CACHE_SIZE", default: "64", derived: true, unit: "MB", group: "Server", help: "memory for the cached responses of steps that set responseCache; 0 disables the cache. Without a memory budget, the default is 64" },
  { name: "debug", short: "d", env: "DEBUG", default: "false", unit: null, group: "Server", help: "enable debug logs, and log human-readable text instead of JSON", cliHelp: "print the debug logs of modules, which may contain secrets" },
  { name: "module-dir", env: "MODULE_DIR", default: null, unit: "dir", group: "Modules", help: "directory of Path modules; if unset, Path modules are refused" },
  { name: "max-module-size", env: "MAX_MODULE_SIZE", default: "128", unit: "MB", group: "Modules", help: "maximum size of a module" },
  { name: "allow-unpinned-tags", env: "ALLOW_UNPINNED_TAGS", default: "false", unit: null, group: "Modules", help: "allow OCI references with a tag and no digest" },
  { name: "tag-resolve-interval", env: "TAG_RESOLVE_INTERVAL", default: "0s", unit: "duration", group: "Modules", help: "how long a resolved tag is cached; 0 queries the registry on every request" },
  { name: "max-tag-staleness", env: "MAX_TAG_STALENESS", default: "1h", unit: "duration", group: "Modules", help: "maximum age of a tag's last known digest for use during a registry outage; 0 disables the fallback" },
  { name: "access-recheck-interval", env: "ACCESS_RECHECK_INTERVAL", default: "10m", unit: "duration", group: "Modules", help: "how long a credential may use a cached module before its access is rechecked with the registry" },
  { name: "insecure-registry", env: "INSECURE_REGISTRY", default: null, unit: "host[:port],…", repeatable: true, group: "Modules", help: "hosts to reach over plain HTTP instead of TLS; repeatable" },
  { name: "registry-ca", env: "REGISTRY_CA", default: null, unit: "host[:port]=file,…", repeatable: true, group: "Modules", help: "PEM CA certificates to trust for one host, in addition to the default CAs; repeatable" },
  { name: "registry-token-server", env: "REGISTRY_TOKEN_SERVER", default: null, unit: "host[:port]=host[:port],…", repeatable: true, group: "Modules", help: "a registry and the separate host that issues its tokens, as with GitLab; repeatable" },
  { name: "registry-mirror", env: "REGISTRY_MIRROR", default: null, unit: "host[:port]=host[:port][/path],…", repeatable: true, group: "Modules", help: "a registry and its mirror, such as ghcr.io=registry.example.org/ghcr. The mirror is tried first, with the runtime's own credential for it; repeatable" },
  { name: "registry-mirror-only", env: "REGISTRY_MIRROR_ONLY", default: "false", unit: null, group: "Modules", help: "never fall back from a mirror to its upstream registry" },
  { name: "own-repository", env: "OWN_REPOSITORY", default: null, unit: "host[:port][/path],…", repeatable: true, group: "Modules", help: "OCI repositories, or path prefixes of them, that hold only your own code. Their modules have a shorter cold start: they run as code from Winch, a faster but less safe compiler, until optimized code is ready; repeatable" },
  { name: "warm-modules", env: "WARM_MODULES", default: null, unit: "ref,…", repeatable: true, group: "Modules", help: "modules to preload before the runtime is ready, as OCI references with a digest or path:<file>; repeatable. Discouraged: after an upgrade, no pod serves any module until all of these are compiled. Use --peers or precompiled code instead" },
  { name: "sandbox-policy-file", env: "SANDBOX_POLICY_FILE", default: null, unit: "file", group: "Policy", help: "the operator's Cedar policy; reloaded on change and on SIGHUP. If unset, modules get no permissions", cliHelp: "the operator's Cedar policy. If unset, modules get no permissions" },
  { name: "module-from-profile", env: "MODULE_FROM_PROFILE", default: null, unit: "profile", group: "Policy", help: "restricted applies the restricted profile to every module.from step, whatever its Input specifies" },
  { name: "cosign-key", env: "COSIGN_KEY", default: null, unit: "file", group: "Policy", help: "PEM public keys for verifying cosign signatures; reloaded on change. Every OCI and HTTP module must then be signed, unless the operator policy's requireSignature rules exempt it", cliHelp: "PEM public keys for verifying cosign signatures. Every OCI and HTTP module must then be signed, unless the operator policy's requireSignature rules exempt it" },
  { name: "cosign-trusted-root", env: "COSIGN_TRUSTED_ROOT", default: null, unit: "file", group: "Policy", help: "Sigstore trusted_root.json for verifying keyless signatures of signers that the policy trusts (trustSigner); reloaded on change. Requires signatures as --cosign-key does", cliHelp: "Sigstore trusted_root.json for verifying keyless signatures of signers that the policy trusts (trustSigner). Requires signatures as --cosign-key does" },
  { name: "compiled-code-public-key", env: "COMPILED_CODE_PUBLIC_KEY", default: null, unit: "file", group: "Policy", help: "Ed25519 public keys in PEM; reloaded on change. Precompiled code that one of them signed is used instead of compiling the module", cliHelp: "Ed25519 public keys in PEM; precompiled code that one of them signed is used instead of compiling the module" },
  { name: "signed-manifests", env: "SIGNED_MANIFESTS", default: null, unit: "mode", group: "Policy", help: "enforce runs only modules that a signed module manifest declares; audit logs what enforce would refuse; off, the default, checks nothing" },
  { name: "host-coordinate", env: "HOST_COORDINATE", default: null, unit: "name", group: "Policy", help: "name that identifies this host in signed module manifests" },
  { name: "signed-manifest-keys", env: "SIGNED_MANIFEST_KEYS", default: null, unit: "file", group: "Policy", help: "keys whose signed module manifests are trusted; reloaded on change", cliHelp: "keys whose signed module manifests are trusted" },
  { name: "signed-manifest-dir", env: "SIGNED_MANIFEST_DIR", default: null, unit: "dir", group: "Policy", help: "directory to which signed module manifests are delivered; the runtime only reads it" },
  { name: "signed-manifest-state-dir", env: "SIGNED_MANIFEST_STATE_DIR", default: null, unit: "dir", group: "Policy", help: "directory that records applied signed module manifests; created if missing" },
  { name: "reserved-alias", env: "RESERVED_ALIAS", default: null, unit: "namespace,…", repeatable: true, group: "Policy", help: "aliases that signed module manifests cannot use; repeatable" },
  { name: "module-timeout", env: "MODULE_TIMEOUT", default: "30s", unit: "duration", group: "Limits", help: "maximum value of an Input's limits.timeout" },
  { name: "memory-budget", env: "MEMORY_BUDGET", default: null, unit: "MB", group: "Limits", help: "memory for the server and its child processes. The server derives the defaults of the other memory flags from it, and logs them at startup. Defaults to the container's memory limit; without a limit, or with 0, there is no budget" },
  { name: "module-memory-limit", env: "MODULE_MEMORY_LIMIT", default: "512", unit: "MB", group: "Limits", help: "maximum value of an Input's limits.memory" },
  { name: "module-stack-limit", env: "MODULE_STACK_LIMIT", default: "512", unit: "KB", group: "Limits", help: "stack size of each run" },
  { name: "max-concurrent-runs", env: "MAX_CONCURRENT_RUNS", default: "0", derived: true, unit: "n", group: "Limits", help: "maximum number of concurrent runs; 0 uses the capacity of the memory pool, 256, which is also the default without a memory budget" },
  { name: "max-total-run-memory", env: "MAX_TOTAL_RUN_MEMORY", default: "0", derived: true, unit: "MB", group: "Limits", help: "maximum total memory of concurrent runs; 0 is unlimited, which is also the default without a memory budget" },
  { name: "max-concurrent-compiles", env: "MAX_CONCURRENT_COMPILES", default: "1", unit: "n", group: "Limits", help: "maximum number of large modules compiled concurrently" },
  { name: "max-total-compile-memory", env: "MAX_TOTAL_COMPILE_MEMORY", default: "0", derived: true, unit: "MB", group: "Limits", help: "maximum total memory of the compiles of large modules; a compile waits until its share is free. 0 is unlimited, which is also the default without a memory budget" },
  { name: "fast-first-compile", env: "FAST_FIRST_COMPILE", default: "false", unit: null, group: "Limits", help: "shorten the cold start of a large module: compile it first with a faster, less mature compiler, then again with optimization. Discouraged: that compiler, Winch, has had sandbox escapes. Use --own-repository or precompiled code instead" },
  { name: "incremental-compile", env: "INCREMENTAL_COMPILE", default: "on", unit: "on|off", group: "Limits", help: "reuse compiled code across versions of a large module from the same repository" },
  { name: "snapshots", env: "SNAPSHOTS", default: "on", unit: "on|off", group: "Limits", help: "start runs of Go modules from a snapshot taken after initialization" },
  { name: "engine-workers", env: "ENGINE_WORKERS", default: null, unit: "n", group: "Limits", help: "number of threads that run modules. Defaults to the number of cores, up to 4" },
  { name: "egress-max-requests", env: "EGRESS_MAX_REQUESTS", default: "100", unit: "n", group: "Egress", help: "maximum HTTP requests per run, including redirects; a module chosen by module.from may make at most 16" },
  { name: "egress-rate-limit-per-minute", env: "EGRESS_RATE_LIMIT_PER_MINUTE", default: "0", unit: "n", group: "Egress", help: "maximum HTTP requests per minute across all runs of one module; 0 is unlimited" },
  { name: "egress-rate-limit-burst", env: "EGRESS_RATE_LIMIT_BURST", default: "0", unit: "n", group: "Egress", help: "burst size of the egress rate limit; 0 uses the per-minute limit" },
  { name: "egress-proxy", env: "EGRESS_PROXY", default: null, unit: "url", group: "Egress", help: "proxy for the HTTP requests of modules, as http[s]://[user:password@]host:port; hosts in NO_PROXY bypass it" },
  { name: "egress-proxy-dns", env: "EGRESS_PROXY_DNS", default: "false", unit: null, group: "Egress", help: "let the proxy resolve hostnames that do not resolve locally; their addresses are not checked" },
  { name: "egress-ca", env: "EGRESS_CA", default: null, unit: "file", group: "Egress", help: "additional CA certificates in PEM for the HTTPS requests of modules and for --egress-proxy" },
  { name: "enable-memory-cache", env: "ENABLE_MEMORY_CACHE", default: "true", unit: null, group: "Cache", help: "keep a compiled module in memory for 10 minutes after its last run. With --no-enable-memory-cache, an idle module is evicted and later reloaded from --cache-dir" },
  { name: "max-cached-modules", env: "MAX_CACHED_MODULES", default: "4096", unit: "n", group: "Cache", help: "maximum number of compiled modules in memory; 0 is unlimited. The default is at most an eighth of the limit on open files" },
  { name: "max-cached-code-size", env: "MAX_CACHED_CODE_SIZE", default: "0", derived: true, unit: "MB", group: "Cache", help: "maximum total size of the compiled modules in memory; 0 is unlimited, which is also the default without a memory budget" },
  { name: "max-env-snapshot-size", env: "MAX_ENV_SNAPSHOT_SIZE", default: "512", unit: "MB", group: "Cache", help: "maximum total size of the snapshots of Go modules for steps that set env; 0 is unlimited" },
  { name: "cache-dir", env: "CACHE_DIR", default: "/tmp/function-wasm-cache", unit: "dir", group: "Cache", help: "cache directory for modules, manifests and compiled code" },
  { name: "max-cache-size", env: "MAX_CACHE_SIZE", default: "0", unit: "MB", group: "Cache", help: "maximum size of --cache-dir, enforced before each download and compile; 0 is unlimited" },
  { name: "artifact-key-file", env: "ARTIFACT_KEY_FILE", default: null, unit: "file", group: "Cache", help: "key that authenticates cached compiled code, so that it can be reused after a restart" },
  { name: "trust-cache-dir", env: "TRUST_CACHE_DIR", default: "false", unit: null, group: "Cache", help: "reuse compiled code from earlier processes without a key. Discouraged: anyone who can write to the cache can then run native code in this process. Use --artifact-key-file instead" },
  { name: "peer-address", env: "PEER_ADDRESS", default: null, unit: "host:port", group: "Cache", help: "listen address for serving compiled code and downloaded modules to replicas that have the same --artifact-key-file; :port uses the host of --address" },
  { name: "peers", env: "PEERS", default: null, unit: "name:port,…", group: "Cache", help: "replicas to copy compiled code and downloaded modules from before the runtime is ready, normally a headless Service; requires --artifact-key-file" },
  { name: "peer-timeout", env: "PEER_TIMEOUT", default: "30s", unit: "duration", group: "Cache", help: "time limit for copying from --peers; the remaining modules are downloaded and compiled on first use" },
  { name: "record-dir", env: "RECORD_DIR", default: null, unit: "dir", group: "Server", help: "directory for recording recent requests of each module, with secrets redacted; if unset, nothing is recorded" },
  { name: "record-max", env: "RECORD_MAX", default: "500", unit: "n", group: "Server", help: "maximum number of XRs per module whose latest request is kept in --record-dir" },
  { name: "record-max-size", env: "RECORD_MAX_SIZE", default: "256", unit: "MB", group: "Server", help: "maximum size of --record-dir; requests queued for writing may use half as much memory" },
] as const satisfies readonly Flag[];

/** The name of a flag, without its dashes. */
export type FlagName = (typeof flags)[number]["name"];
