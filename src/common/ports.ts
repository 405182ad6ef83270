/**
 * Types shared between packages, and interfaces to external dependencies such as logs, clocks and
 * metrics. This file imports nothing and contains no behaviour.
 */

/** Structured logger. Messages are static; variable data goes into `fields`. */
export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
  /**
   * Returns a logger that adds `fields` to every line. A function is called only when a line is
   * logged.
   */
  child(fields: LogFields | (() => LogFields)): Logger;
}

export type LogFields = Readonly<Record<string, unknown>>;

/** Milliseconds, as from `Date.now()` (`nowMs`) and `performance.now()` (`monotonicMs`). */
export interface Clock {
  nowMs(): number;
  monotonicMs(): number;
}

/** `sha256:` and 64 lower-case hex digits. */
export type Digest = `sha256:${string}`;

/**
 * A module in a local regular file, with its expected digest. The loader produces it and the engine
 * compiles it. The file can change at any time, so every reader must verify the digest of the bytes
 * that it read.
 */
export interface ModuleFile {
  readonly digest: Digest;
  /** Absolute path of a regular file. */
  readonly filePath: string;
  readonly sizeBytes: number;
  /** Name for use in messages, such as `Path greeter.wasm`. Already escaped, one line. */
  readonly description: string;
}

/**
 * The binary format to compile. `core` is ABI v1. `component` and `inner` (the core module inside a
 * component) are ABI v2.
 */
export type ModuleKind = "core" | "component" | "inner";

/** A module's precompiled (AOT) code, signed with a key that the operator trusts. */
export interface PrecompiledCode {
  readonly kind: ModuleKind;
  /** Fingerprint of the public key that verified the signature. */
  readonly signedBy: string;
  /** The signed digest, which covers the uncompressed code. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  /**
   * Writes the zstd-compressed download to a new file. Only its size is checked, not its digest.
   */
  writeTo(filePath: string, download?: CodeDownload): Promise<void>;
}

/** Observes and cancels a download of precompiled code. */
export interface CodeDownload {
  readonly signal: AbortSignal;
  /** Called with the size of each chunk. */
  onData(bytes: number): void;
  onComplete(): void;
}

/** The result of looking up precompiled code. */
export type PrecompiledLookup =
  | {
      readonly kind: "found";
      readonly plain: PrecompiledCode;
      /** Code with a snapshot of the initialized module, or null if none was published. */
      readonly snapshot: PrecompiledCode | null;
    }
  /** No code is compatible with this runtime. */
  | { readonly kind: "none"; readonly reason: string }
  /** Compatible code exists but failed verification. */
  | { readonly kind: "refused"; readonly reason: string };

/** A module resolved to a digest. Its bytes may not have been downloaded yet. */
export interface ModuleHandle {
  readonly digest: Digest;
  /** See {@link ModuleFile.description}. */
  readonly description: string;
  /**
   * The module's OCI repository or HTTP location; absent for a local file. Only modules from the
   * same repository or location share incrementally compiled code.
   */
  readonly repository?: string;
  /**
   * Returns the module's local file, downloading it first if necessary. A download can take minutes
   * and has its own timeout. Rejects with an error whose message names the module.
   */
  locate(): Promise<ModuleFile>;
  /**
   * Looks up precompiled code for the compatibility hashes, in order of preference. Never rejects.
   * Absent if the source cannot have precompiled code or no signing key is trusted.
   */
  readonly findCode?: (
    compatibilityHashes: readonly string[],
  ) => Promise<PrecompiledLookup>;
}

/** One policy's decision on one authorization request. */
export interface PolicyDecision {
  readonly layer: "composition" | "operator";
  readonly request: { readonly action: string };
  readonly allowed: boolean;
  /** IDs of the rules that determined the decision; empty if no rule matched. */
  readonly rules: readonly string[];
}

/**
 * Where a module's compiled code came from. `published` (precompiled) and `compiled` are cache
 * misses.
 */
export type CacheTier = "memory" | "disk" | "published" | "compiled";

/** Receives the decisions made for a request, in order to build its explanation (trace). */
export interface RequestObserver {
  /** Called with the selected source, before any policy check. */
  sourceSelected(source: ModuleSource): void;
  policyEvaluated(decision: PolicyDecision): void;
  loaded(from: CacheTier): void;
}

/**
 * The unit of fair scheduling: `principal.namespace` of a `module.from` step. Null stands for the
 * platform, which owns all work that has no tenant.
 */
export type Tenant = string | null;

/** Tracks which tenants need a job and until when. Queues use it for fair scheduling. */
export interface Demand {
  /** The first tenant that needed the job. */
  readonly tenant: Tenant;
  /** All tenants that have needed the job; may contain duplicates. */
  tenants(): Iterable<Tenant>;
  /**
   * When the last request that needed the job ended, on `Clock.monotonicMs`. Infinity while a
   * request is still waiting.
   */
  neededUntilMs(): number;
}

/** The cache space that a compile reserves for code and snapshot, per byte of its module. */
export const CODE_BYTES_PER_MODULE_BYTE = 4;

/** Ends a reservation. `writtenBytes` defaults to the reserved size. */
export type ReleaseSpace = (writtenBytes?: number) => void;

/** Keeps the cache directory within `--max-cache-size`. */
export interface CacheQuota {
  /**
   * Reserves space for a file of the module `digest`, evicting other modules if necessary. Never
   * rejects.
   * @param headroomBytes space that must remain free for the module's compile. It is not reserved,
   * because the compile may never start, and not required if the module is already cached.
   * @returns a function to call once the file is written or abandoned, or null if there is no space
   */
  reserve(
    bytes: number,
    digest: Digest,
    tenant: Tenant,
    headroomBytes?: number,
  ): Promise<ReleaseSpace | null>;
  /** Bytes that can be written without evicting anything. Never rejects. */
  freeBytes(): Promise<number>;
  /** Accounts for a file that was written without a reservation. */
  wrote(bytes: number): void;
}

/** Per-request context, like Go's `context.Context`: deadline, cancellation and caller identity. */
export interface RequestScope {
  /** Fields that identify the request in every log line about it. */
  readonly logFields: LogFields;
  /** Set only when an explanation (trace) of the request is being collected. */
  readonly observer?: RequestObserver | undefined;
  /**
   * Tracks the request's tenant for fair scheduling. Absent for CLI commands and the server's own
   * tasks.
   */
  readonly demand?: Demand | undefined;
  /** On `Clock.monotonicMs`; `Infinity` when the caller set no deadline. */
  readonly deadlineAtMs: number;
  /** Created lazily, because an AbortSignal costs more than the rest of the scope. */
  readonly signal: AbortSignal;
  readonly cancelled: boolean;
  /**
   * Calls `listener` once on cancellation, and returns an unsubscribe function. The listener is not
   * called if the request is already cancelled, so check `cancelled` first.
   */
  onCancel(listener: () => void): () => void;
}

/** A step's resource limits, capped by the operator's maximums. */
export interface RunLimits {
  /** Guest execution time, excluding time spent waiting for the host. */
  readonly timeoutMs: number;
  /** Total size of the run's linear memories and tables. */
  readonly memoryBytes: number;
  /** Maximum concurrent runs of this step; `null` means no per-step limit. */
  readonly concurrency: number | null;
}

/** The flags or fields that set a run's limits, for errors. */
export interface LimitSources {
  readonly timeout: string;
  readonly memory: string;
}

/** How much of its limits a run used. */
export interface RunUsage {
  readonly computeMs: number;
  /** The peak size of its linear memories, tables and `/tmp`. */
  readonly memoryBytes: number;
}

/** A parse result. Invalid input is returned as an error, not thrown. */
export type Parsed<T> =
  | { readonly kind: "ok"; readonly value: T }
  /** `message` states what was found and what was expected. The caller prefixes the field name. */
  | { readonly kind: "error"; readonly message: string };

/** A canonical OCI reference. Code after the parser never sees the original text. */
export interface OciReference {
  /** Lower case, without default port; `index.docker.io` for Docker Hub. */
  readonly registry: string;
  readonly repository: string;
  readonly tag: string | null;
  readonly digest: Digest | null;
  /** `registry/repository`, the value that every policy check evaluates. */
  readonly location: string;
  /** `registry/repository[:tag][@digest]`. */
  readonly text: string;
}

/** An http or https URL, normalised by the WHATWG parser, without user info or fragment. */
export interface HttpUrl {
  /** The URL to fetch. Its query string may contain a secret. */
  readonly href: string;
  /** `scheme://host[:port]/path`, the value used in every policy check and message. */
  readonly location: string;
}

/** The source of a step's module, as specified in the Input or the XR. */
export type ModuleSource =
  | {
      readonly type: "Path";
      readonly path: string;
      /** Path of the module manifest. Only the Input can set this, not the XR. */
      readonly manifestPath: string | null;
    }
  | {
      readonly type: "OCI";
      readonly ref: OciReference;
      /**
       * The digest that the tag must resolve to; equals the digest of a pinned reference. Only the
       * Input can set this.
       */
      readonly expectedDigest: Digest | null;
      /** Name of the step credential to pull with; never reaches the module. */
      readonly credentials: string | null;
    }
  | {
      readonly type: "HTTP";
      readonly url: HttpUrl;
      readonly digest: Digest;
      readonly manifest: {
        readonly url: HttpUrl;
        readonly digest: Digest;
      } | null;
    };

/** An OCI or HTTP source. */
export type RemoteSource = Exclude<ModuleSource, { type: "Path" }>;

/**
 * Parses source strings into the canonical values that are authorized and fetched. Implemented only
 * in `src/loader`.
 */
export interface SourceParsers {
  parseReference(text: string): Parsed<OciReference>;
  parseHttpUrl(text: string): Parsed<HttpUrl>;
  parseDigest(text: string): Parsed<Digest>;
}

/** Restricts the redirect targets of a module URL that the XR chose. */
export interface RedirectPolicy {
  /** Cache key: policies with the same key make the same decisions. */
  readonly key: string;
  /** Throws if the redirect target is not allowed. */
  admit(url: HttpUrl): Promise<void>;
}

/** The OIDC issuer and identity in the certificate of a keyless signature. */
export interface Signer {
  readonly issuer: string;
  readonly identity: string;
}

/** The operator's requirement that a module is signed. */
export interface SignatureRequirement {
  /** Cache key: requirements with the same key make the same decisions. */
  readonly key: string;
  /** The canonical repository that the signature must cover, even if a mirror serves the module. */
  readonly location: string;
  /** Whether keyless signatures from this signer are trusted for `location`. */
  trusts(signer: Signer): Promise<boolean>;
}

/** A warning that is reported once, alongside a response. */
export interface Warning {
  /** The warning message: one line, identical on every call and replica. */
  readonly text: string;
  /** Variable details, such as an age. Shown by the CLI, never included in a result. */
  readonly detail?: string;
  /** Call this after reporting the warning. Until then, later callers receive it too. */
  markReported(): void;
}

/** The raw bytes of a module manifest, as fetched from its source. */
export interface ModuleManifestBytes {
  /**
   * `file` is a `wasmfn.yaml`, parsed strictly. `layer` is the JSON of an OCI layer, in which
   * unknown fields are ignored.
   */
  readonly form: "file" | "layer";
  readonly bytes: Uint8Array;
  readonly digest: Digest;
}

/** One rule from `requires.egress.http` in a module manifest, describing allowed HTTP requests. */
export interface EgressRule {
  /**
   * Normalised as by a URL parser: a lower-case hostname without trailing dot, an IPv4 literal, an
   * IPv6 literal without brackets, or `*.domain`.
   */
  readonly host: string;
  readonly methods: readonly string[];
  /** Empty if the rule has no path prefix. */
  readonly pathPrefix: string;
  readonly scheme: "http" | "https";
  readonly port: number;
}

/** An IP address range from a `dialAddress` rule. */
export interface AddressPrefix {
  /** CIDR notation, for example `10.0.0.0/8`. */
  readonly cidr: string;
  /** ID of the rule that specifies the range. */
  readonly rule: string;
}

/** The address ranges that the operator allows or blocks for modules. `forbid` takes precedence. */
export interface DialRules {
  readonly permit: readonly AddressPrefix[];
  readonly forbid: readonly AddressPrefix[];
}

/** A module's outbound HTTP request, before validation. */
export interface EgressRequest {
  readonly method: string;
  readonly url: string;
  /** In the module's order. Each character of a value represents one byte. */
  readonly headers: readonly (readonly [name: string, value: string])[];
  /**
   * The body, or a function that reads it from the module. Call the function at most once, after
   * the request is admitted. It resolves to `null` if the run ends first. The bytes are valid until
   * the request has its result.
   */
  readonly body: Uint8Array | (() => Promise<Uint8Array | null>);
  /** When false, a redirect is returned to the module as the response. Default: true. */
  readonly followRedirects?: boolean;
  /** The module's own time limit. The runtime's limit applies as well. */
  readonly timeoutMs?: number | undefined;
  readonly timeouts?: PhaseTimeouts;
}

/** The `request-options` of wasi:http. Each applies to the request and to each redirect. */
export interface PhaseTimeouts {
  readonly connectMs?: number;
  readonly firstByteMs?: number;
  readonly betweenBytesMs?: number;
}

/**
 * Charges bytes to the run's memory limit until the request completes. Returns false if they exceed
 * the limit, which fails the run. Returns a promise if the run must wait for memory before it is
 * charged more.
 */
export type ChargeMemory = (bytes: number) => boolean | Promise<void>;

/** The result of an HTTP request, as returned to the module. */
export type EgressResult =
  | {
      readonly kind: "response";
      readonly status: number;
      readonly headers: readonly (readonly [name: string, value: string])[];
      readonly body: Uint8Array;
      /** Frees the memory of `body` immediately. `body` is empty afterwards. */
      readonly release?: () => void;
    }
  | ({ readonly kind: "refused" } & RequestFailure);

/** Why a module's HTTP request has no response. */
export interface RequestFailure {
  /**
   * The error returned to the module: one line that starts with `sandbox.egress: ` and contains no
   * IP address.
   */
  readonly error: string;
  /** The same message as `error`, without any text that the module or a server controls. */
  readonly summary: string;
  /** Whether the request failed while the runtime followed a redirect. */
  readonly afterRedirect: boolean;
  /** Set if the request could have succeeded in a pod. */
  readonly isDenial?: true;
  /** Set if one of the module's {@link PhaseTimeouts} expired; selects the wasi:http error code. */
  readonly timeout?: "connect" | "read";
}

/** The HTTP client of one run. All of its requests share the run's budgets. */
export interface RunEgress {
  /** Never rejects. `signal` is aborted when the run ends, which closes the connection. */
  send(
    request: EgressRequest,
    signal: AbortSignal,
    charge: ChargeMemory,
  ): Promise<EgressResult>;
}

/**
 * The outcome of a module's HTTP request. `refused`: a rule denied it or it was invalid. `budget`:
 * it exceeded a per-request or per-run limit. `error`: the server or the network failed.
 */
export type EgressOutcome = "ok" | "refused" | "budget" | "error";

/** The fixed clock and random seed that make a run deterministic. */
export interface Replay {
  /** The time that the module's clock returns throughout the run. */
  readonly atUnixMs: number;
  /** 32-bit seed for the module's random numbers. */
  readonly seed: number;
}

/** An environment variable for a run. */
export interface EnvVariable {
  readonly name: string;
  /** May be a secret. */
  readonly value: string;
}

/**
 * The outcome of a request. `refused`: admission denied it. `fatal`: the module returned a fatal
 * result. `error`: any other failure.
 */
export type RequestOutcome = (typeof REQUEST_OUTCOMES)[number];

export const REQUEST_OUTCOMES = [
  "ok",
  "refused",
  "error",
  "fatal",
  "skipped",
] as const;

/** The outcome of a run. `timeout` covers both an expired time limit and cancellation. */
export type RunOutcome = "ok" | "error" | "timeout";

/**
 * How a tag was resolved to a digest. `registry`: by the registry. `pointer`: from the last known
 * digest, because the registry was unavailable. `cache`: from the step's expected digest during an
 * outage, or from a reused response.
 */
export type TagResolutionSource = "registry" | "pointer" | "cache";

/** The result of a cache lookup. `stale` means that the entry existed but failed verification. */
export type CacheEvent = "hit" | "miss" | "stale";

/**
 * The origin of a module's code. `published`: precompiled. `compiled`: compiled locally because no
 * precompiled code exists. `refused`: compiled locally because the precompiled code failed
 * verification.
 */
export type CodeOutcome = "published" | "compiled" | "refused";

/** A resource that groups share. */
export type SharedResource = (typeof SHARED_RESOURCES)[number];

export const SHARED_RESOURCES = [
  "run-slots",
  "run-memory",
  "request-memory",
] as const;

/** The limit that denied an allocation: the run's own limit, or the pool shared by all runs. */
export type MemoryDenialReason = "limit" | "pool";

/**
 * Why a client's TLS connection was refused:
 * - `no-certificate`: it sent no certificate.
 * - `untrusted`: no trusted CA signed its certificate, or a key or signature is too weak.
 * - `expired`: its certificate is outside its validity period.
 * - `not-for-clients`: its certificate is not valid for client authentication.
 * - `distrusts-us`: it rejected the server's certificate.
 * - `no-http2`: it does not offer HTTP/2.
 * - `handshake`: the handshake failed for another reason.
 */
export type ClientRefusal =
  | "no-certificate"
  | "untrusted"
  | "expired"
  | "not-for-clients"
  | "distrusts-us"
  | "no-http2"
  | "handshake";

/** The outcomes of recording a request; `docs/metrics.md` describes each. */
export const RECORD_OUTCOMES = [
  "written",
  "skipped",
  "dropped",
  "evicted",
  "refused",
  "error",
] as const;
export type RecordOutcome = (typeof RECORD_OUTCOMES)[number];

/** What is known about a request's module, for metric labels. */
export interface RequestedModule {
  /** The field path of `module.from` until the XR's choice is permitted; null if the Input names no valid module. */
  readonly source: ModuleSource | string | null;
  /** Whether the XR chooses the module. */
  readonly isTenant: boolean;
}

/** The cached results that replace a registry's response during an outage. */
export const REGISTRY_FALLBACKS = [
  "expected-digest",
  "last-digest",
  "access",
] as const;

/**
 * Metrics recorder. Label values are bounded and never contain a digest. They name a module only if
 * the operator opts in, or calls had to wait for it.
 */
export interface Metrics {
  /** Records a request's outcome and latency, including pulls, compiles and queue time. */
  requestEnded(
    outcome: RequestOutcome,
    seconds: number,
    module: RequestedModule,
  ): void;
  /** Records a module download or, for a Path source, the time to read and hash the file. */
  moduleFetched(source: Lowercase<ModuleSource["type"]>, seconds: number): void;
  tagResolved(source: TagResolutionSource): void;
  registryFallbackUsed(cached: (typeof REGISTRY_FALLBACKS)[number]): void;
  blobLookedUp(event: CacheEvent): void;
  /** Records a lookup in the in-memory cache of compiled modules. */
  compiledLookedUp(event: "hit" | "miss"): void;
  /** Records a lookup in the on-disk cache of compiled modules. */
  artifactLookedUp(event: CacheEvent): void;
  /** Records a cache's size on disk after a sweep. */
  cacheSwept(cache: "blob" | "compiled-disk", bytes: number): void;
  /** Records the duration of a compile, whether or not it succeeded. */
  compileEnded(seconds: number): void;
  /** Records whether an attempt to snapshot a module succeeded. */
  snapshotEnded(outcome: "taken" | "none"): void;
  /** Records that a Go module ran without a snapshot. */
  snapshotMissed(reason: SnapshotMiss): void;
  /** Records the outcome of a precompiled code lookup. Called only if a signing key is trusted. */
  codeObtained(outcome: CodeOutcome): void;
  /** Records the outcome of copying compiled code that a peer offered and this process lacks. */
  peerCopyEnded(outcome: "copied" | "failed" | "skipped"): void;
  /** Records a peer whose index could not be read at startup. */
  peerUnreachable(): void;
  /** Records that a compiled module was loaded into memory. */
  moduleLoaded(abi: 1 | 2): void;
  /** Records how long a call waited for a slot or for memory, whether or not it got them. */
  runQueued(seconds: number): void;
  /** Sets the number of runs that currently hold a slot. */
  runsInFlight(count: number): void;
  /** Records the outcome, duration and peak memory of a sandbox run. */
  runEnded(
    outcome: RunOutcome,
    seconds: number,
    module: RequestedModule,
    usage: RunUsage,
  ): void;
  /** Records a wait. `holder` is the name of the group that held most of the resource. */
  waitedFor(resource: SharedResource, holder: string, seconds: number): void;
  /** Records `count` denied memory allocations. */
  memoryDenied(reason: MemoryDenialReason, count: number): void;
  /** Records the outcome of a module's HTTP request. */
  egressEnded(outcome: EgressOutcome): void;
  /** Records a reload of the operator policy. */
  policyReloaded(result: "ok" | "error"): void;
  /** Records a reload of the server's TLS certificates. */
  certificatesReloaded(result: "ok" | "error"): void;
  /** Records whether the server uses the current content of a file. */
  trustReloaded(file: TrustFile, result: "ok" | "error"): void;
  /** Records the result of checking a module against the signed module manifests. */
  presenceDecided(
    outcome:
      "authority-refused" | "module-absent" | "module-ambiguous" | "present",
  ): void;
  /**
   * Sets the number of signed-manifest bindings in a state or, for `refused`, the number of refused
   * manifest files.
   */
  signedManifests(
    state: "live" | "refused" | "untrusted" | "unusable" | "withdrawn",
    count: number,
  ): void;
  /** Records a connection that was refused before its first call. */
  clientRefused(refusal: ClientRefusal): void;
  /** Records the outcome of recording a request. */
  requestRecorded(outcome: RecordOutcome): void;
  /** Records a response cache lookup for a step that sets `responseCache`. */
  responseLookedUp(result: "hit" | "miss"): void;
  /** Records why a response was not stored after a cache miss. */
  responseNotCached(reason: UncacheableReason): void;
  responseCacheBytes(bytes: number): void;
  /** Records that a call, download or compile was refused in order to protect other tenants. */
  tenantThrottled(reason: ThrottleReason): void;
}

/** Why a tenant's work is refused; `docs/tenants.md` describes each. */
export const THROTTLE_REASONS = [
  "slow-load",
  "slow-run",
  "timeouts",
  "queue-full",
  "cache-full",
] as const;
export type ThrottleReason = (typeof THROTTLE_REASONS)[number];

/** Why a run did not start from a snapshot; `docs/sandbox.md` describes each. */
export const SNAPSHOT_MISSES = [
  "unavailable",
  "disabled",
  "grants",
  "memory",
] as const;
export type SnapshotMiss = (typeof SNAPSHOT_MISSES)[number];

/** Why a run's response is not stored; `docs/response-cache.md` describes each. */
export const UNCACHEABLE_REASONS = [
  "egress",
  "denied",
  "failed",
  "fatal",
  "zero-ttl",
  "request",
  "full",
] as const;
export type UncacheableReason = (typeof UNCACHEABLE_REASONS)[number];

/** SHA-256 hashes of a request with its maps sorted, as opaque strings. */
export interface RequestHashes {
  /** Covers the `context` argument of `hashRequest` and the whole request except `meta.tag`. */
  readonly key: string;
  readonly observed: string;
  readonly input: string;
}

/** The files that grant trust, besides the operator policy and the server's TLS files. */
export type TrustFile =
  | "artifact-key"
  | "compiled-code-keys"
  | "cosign"
  | "egress-ca"
  | "registry-ca"
  | "registry-logins"
  | "signed-manifest-keys"
  | "system-ca";
