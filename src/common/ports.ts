/**
 * Types that more than one folder needs, and the seams through which the outside world comes in.
 * A leaf: it imports nothing and holds no behaviour.
 */

/** Structured log sink. Messages are static; what varies goes into `fields`. */
export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
  /** A logger that adds `fields` to every line; a function is asked for them when there is one. */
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
 * A module whose bytes are known by digest and lie in a regular file on this machine. The loader
 * makes it, the engine compiles it. The file may change under us, so whoever reads it hashes what
 * it read and compares.
 */
export interface ModuleFile {
  readonly digest: Digest;
  /** Absolute path of a regular file. */
  readonly filePath: string;
  readonly sizeBytes: number;
  /** What messages call it, for example `Path greeter.wasm`. Already escaped, one line. */
  readonly description: string;
}

/** What is compiled: `core` is ABI v1, `component` and `inner`, the core module inside one, are ABI v2. */
export type ModuleKind = "core" | "component" | "inner";

/** Machine code of a module that somebody whom the operator trusts has compiled. */
export interface PublishedCode {
  readonly kind: ModuleKind;
  /** The fingerprint of the public key by which it came. */
  readonly signedBy: string;
  /** What was signed: the code before it was packed. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  /** Writes it to a new file as it was delivered, packed with zstd, and held to nothing but a bound. */
  writeTo(filePath: string): Promise<void>;
}

/** What came of a search for published code. */
export type CodeSearch =
  | {
      readonly kind: "found";
      readonly plain: PublishedCode;
      /** The module as it is when it has started; null = there is none. */
      readonly snapshot: PublishedCode | null;
    }
  /** Nothing that this runtime could use. */
  | { readonly kind: "none"; readonly reason: string }
  /** Something that would fit, and is not to be believed. */
  | { readonly kind: "refused"; readonly reason: string };

/** A module that is known by its digest; its bytes may still be elsewhere. */
export interface FoundModule {
  readonly digest: Digest;
  /** As in {@link ModuleFile.description}. */
  readonly description: string;
  /**
   * The OCI repository or HTTP location that it comes from; missing for a local file. Only modules with
   * the same value share incrementally compiled code.
   */
  readonly repository?: string;
  /**
   * The file of its bytes, fetched first where it must be, which may take minutes and has a time
   * budget of its own. Rejects with an error whose message names the module.
   */
  locate(): Promise<ModuleFile>;
  /**
   * Looks for code that is compatible with one of the hashes, the first one first. Never rejects; missing
   * where nobody could have published any, or nobody's would be believed.
   */
  readonly findCode?: (
    compatibilityHashes: readonly string[],
  ) => Promise<CodeSearch>;
}

/** What one policy said to one question. */
export interface PolicyDecision {
  readonly layer: "composition" | "operator";
  readonly question: { readonly action: string };
  readonly allowed: boolean;
  /** Ids of the rules that decided; none = no rule matches. */
  readonly rules: readonly string[];
}

/** Where a module's machine code was: the last two were in no cache. */
export type CacheTier = "memory" | "disk" | "published" | "compiled";

/** Is told what is decided for a request that is to be explained. */
export interface Witness {
  /** Before any fence. */
  chose(source: ModuleSource): void;
  decided(decision: PolicyDecision): void;
  loaded(from: CacheTier): void;
}

/** The unit of scheduling: `principal.namespace` of a `module.from` step. Null is the platform. */
export type Tenant = string | null;

/** Who needs a piece of work, and until when. */
export interface Demand {
  /** Who needed it first. */
  readonly tenant: Tenant;
  /** Everyone who has needed it; may repeat. */
  tenants(): Iterable<Tenant>;
  /** When the last request that needed it ended, on `Clock.monotonicMs`; Infinity while one waits. */
  neededUntilMs(): number;
}

/** Keeps the cache directory within `--max-cache-size`. */
export interface CacheQuota {
  /**
   * Makes room for a file of the module `digest`, by evicting others. Never rejects.
   * @returns a function to call once the file is written or abandoned; null = there is no room
   */
  reserve(
    bytes: number,
    digest: Digest,
    tenant: Tenant,
  ): Promise<(() => void) | null>;
  /** How much can be written without evicting anything. Never rejects. */
  freeBytes(): Promise<number>;
  /** Counts a file that was written without a reservation. */
  wrote(bytes: number): void;
}

/** When work must have ended, whether its caller has gone, and who he is. */
export interface RequestScope {
  /** Whose work it is, for each line of the log about it. */
  readonly logFields: LogFields;
  /** Most requests have none. */
  readonly witness?: Witness | undefined;
  /** Absent for a command, and for the server's own work. */
  readonly demand?: Demand | undefined;
  /** On `Clock.monotonicMs`; `Infinity` when the caller set no deadline. */
  readonly deadlineAtMs: number;
  /** Made when first asked for, which costs more than all the rest here. */
  readonly signal: AbortSignal;
  readonly cancelled: boolean;
  /**
   * Calls `listener` once when the caller goes away; returns how to unsubscribe. A caller that has
   * gone already does not go again: look at `cancelled` first.
   */
  onCancel(listener: () => void): () => void;
}

/** What a step may use, after the operator's ceilings were applied. */
export interface RunLimits {
  /** Guest compute, host waits not counted. */
  readonly timeoutMs: number;
  /** All linear memories and tables of the run together. */
  readonly memoryBytes: number;
  /** Runs of this step at once; `null` = no bound of its own. */
  readonly concurrency: number | null;
}

/** What a parser makes of text: ordinary bad input is no exception. */
export type Parsed<T> =
  | { readonly kind: "ok"; readonly value: T }
  /** `message` says what was found and what was expected; the caller puts the field before it. */
  | { readonly kind: "error"; readonly message: string };

/** An OCI reference in its canonical form; nothing downstream of the parser sees other text. */
export interface OciReference {
  /** Lower case, without default port; `index.docker.io` for Docker Hub. */
  readonly registry: string;
  readonly repository: string;
  readonly tag: string | null;
  readonly digest: Digest | null;
  /** `registry/repository`: what every fence sees. */
  readonly location: string;
  /** `registry/repository[:tag][@digest]`. */
  readonly text: string;
}

/** An http or https URL as a WHATWG parser normalises it, without user info and fragment. */
export interface HttpUrl {
  /** What is fetched; it may have a query, which may be a secret. */
  readonly href: string;
  /** `scheme://host[:port]/path`: what every fence sees and every message shows. */
  readonly location: string;
}

/** Where a step's module comes from, as the Input or the XR names it. */
export type ModuleSource =
  | {
      readonly type: "Path";
      readonly path: string;
      /** From the Input only. */
      readonly manifestPath: string | null;
    }
  | {
      readonly type: "OCI";
      readonly ref: OciReference;
      /** What a tag must resolve to; equal to the digest of a pinned reference. Input only. */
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

/** A source whose module comes over the network. */
export type RemoteSource = Exclude<ModuleSource, { type: "Path" }>;

/** Turns a source's text into what is fenced and fetched; `src/loader` has the only ones. */
export interface SourceParsers {
  parseReference(text: string): Parsed<OciReference>;
  parseHttpUrl(text: string): Parsed<HttpUrl>;
  parseDigest(text: string): Parsed<Digest>;
}

/** Where redirects of a module's URL may lead, when the composite resource chose that URL. */
export interface RedirectFence {
  /** Equal for fences that judge alike. */
  readonly key: string;
  /** Throws to refuse. */
  admit(url: HttpUrl): Promise<void>;
}

/** Whose keyless signature it is, as his certificate says. */
export interface Signer {
  readonly issuer: string;
  readonly identity: string;
}

/** An operator's demand that a module be signed. */
export interface SignatureDemand {
  /** Equal for demands that judge alike. */
  readonly key: string;
  /** The canonical repository that is to be signed for, whatever mirror the module comes from. */
  readonly location: string;
  /** Whether keyless signatures of his count there. */
  trusts(signer: Signer): Promise<boolean>;
}

/** Something to say beside an answer, once. */
export interface Warning {
  /** One line, the same on every call and replica. */
  readonly text: string;
  /** What varies, such as an age. For the CLI, never for a result. */
  readonly detail?: string;
  /** To be called when it was said; until then the next one who asks is told, too. */
  said(): void;
}

/** A module's manifest as its source delivered it. */
export interface ModuleManifestBytes {
  /** A `wasmfn.yaml`, read strictly, or the JSON of an OCI layer, in which newer fields are ignored. */
  readonly form: "file" | "layer";
  readonly bytes: Uint8Array;
  readonly digest: Digest;
}

/** What a module may ask servers for over HTTP: one rule of its manifest's `requires.egress.http`. */
export interface EgressRule {
  /**
   * As a URL parser writes it: a host in lower case without trailing dot, an IPv4 literal, an IPv6
   * literal without brackets, or `*.domain`.
   */
  readonly host: string;
  readonly methods: readonly string[];
  /** "" when it has none. */
  readonly pathPrefix: string;
  readonly scheme: "http" | "https";
  readonly port: number;
}

/** A range of addresses, as `dialAddress` rules name them. */
export interface AddressPrefix {
  /** CIDR notation, for example `10.0.0.0/8`. */
  readonly cidr: string;
  /** Id of the rule that names it. */
  readonly rule: string;
}

/** Which addresses an operator opens or closes for modules; `forbid` wins. */
export interface DialRules {
  readonly permit: readonly AddressPrefix[];
  readonly forbid: readonly AddressPrefix[];
}

/** A module's request to a server, as the module made it. */
export interface EgressRequest {
  readonly method: string;
  readonly url: string;
  /** In order; a value's characters are its bytes. */
  readonly headers: readonly (readonly [name: string, value: string])[];
  /**
   * A function reads the body from the module: call it at most once, after the request is
   * admitted. It resolves to `null` if the run ends first.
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
 * Counts bytes against the run's memory until the request is answered. False means that they do not
 * fit, and the run fails.
 */
export type ChargeMemory = (bytes: number) => boolean;

/** What a module is told of its request. */
export type EgressAnswer =
  | {
      readonly kind: "answer";
      readonly status: number;
      readonly headers: readonly (readonly [name: string, value: string])[];
      readonly body: Uint8Array;
      /** Frees `body` immediately, which is empty afterwards. */
      readonly release?: () => void;
    }
  | ({ readonly kind: "refused" } & RequestFailure);

/** Why a module's HTTP request has no response. */
export interface RequestFailure {
  /** What the module receives: one line that begins with `sandbox.egress: ` and has no address in it. */
  readonly error: string;
  /** `error` without any text that the module or a server chose. */
  readonly summary: string;
  /** Whether the request failed while the runtime followed a redirect. */
  readonly afterRedirect: boolean;
  /** Set if one of the module's {@link PhaseTimeouts} expired; selects the wasi:http error code. */
  readonly timeout?: "connect" | "read";
}

/** One run's way to servers: its requests share budgets. */
export interface RunEgress {
  /** Never rejects. `signal` is aborted when the run is over: the connection is closed then. */
  ask(
    request: EgressRequest,
    signal: AbortSignal,
    charge: ChargeMemory,
  ): Promise<EgressAnswer>;
}

/**
 * What came of a module's request to a server: `refused` by a rule or for what it asks, `budget` when
 * it or its run used up what they have, `error` when the server or the way to it failed.
 */
export type EgressOutcome = "ok" | "refused" | "budget" | "error";

/** What makes a run repeatable. */
export interface Replay {
  /** What its clock says, from its start to its end. */
  readonly atUnixMs: number;
  /** Of its random numbers; 32 bits. */
  readonly seed: number;
}

/** A variable of a run's environment. */
export interface EnvVariable {
  readonly name: string;
  /** Often a secret. */
  readonly value: string;
}

/**
 * How a request ended: `refused` by admission, `error` for everything else that is no answer, and
 * `fatal` with a fatal result of the module's own.
 */
export type RequestOutcome = "ok" | "refused" | "error" | "fatal" | "skipped";

/** How a run ended: `timeout` when it was cut, for its time was up or its caller had gone. */
export type RunOutcome = "ok" | "error" | "timeout";

/**
 * What said which digest a tag leads to: the registry; what it led to last, because nobody answered;
 * the step's expectation in such a case, or an answer that was used again.
 */
export type TagResolutionSource = "registry" | "pointer" | "cache";

/** How a look into a cache ended, and that what was there, `stale`, was not what its name says. */
export type CacheEvent = "hit" | "miss" | "stale";

/**
 * Where a module's code came from: it was published; or it was compiled here, because there was none, or
 * because what there was had to be refused.
 */
export type CodeOutcome = "published" | "compiled" | "refused";

/** What refused memory: the run's own limit, or the bound on all runs together. */
export type MemoryDenialReason = "limit" | "pool";

/**
 * What a client was refused for: it showed no certificate; one that no authority vouches for with a
 * key and signature worth something, one out of its dates, or one that is not for clients; it does not accept the server's; it does not
 * offer HTTP/2; or the TLS handshake failed in another way.
 */
export type ClientRefusal =
  | "no-certificate"
  | "untrusted"
  | "expired"
  | "not-for-clients"
  | "distrusts-us"
  | "no-http2"
  | "handshake";

/** What happened to a request that was to be recorded; `docs/metrics.md` describes each. */
export const RECORD_OUTCOMES = [
  "written",
  "skipped",
  "dropped",
  "evicted",
  "refused",
  "error",
] as const;
export type RecordOutcome = (typeof RECORD_OUTCOMES)[number];

/** What is counted. Labels are constants: no host or digest, and no module unless the operator wants it. */
export interface Metrics {
  requestEnded(outcome: RequestOutcome): void;
  /** The bytes of a module came from `source`; those of a file were read and hashed. */
  moduleFetched(source: Lowercase<ModuleSource["type"]>, seconds: number): void;
  tagResolved(source: TagResolutionSource): void;
  blobLookedUp(event: CacheEvent): void;
  /** Somebody looked for a compiled module in memory. */
  compiledLookedUp(event: "hit" | "miss"): void;
  /** Somebody looked for a compiled module on disk. */
  artifactLookedUp(event: CacheEvent): void;
  /** What lies on disk, after the sweep that looked. */
  cacheSwept(cache: "blob" | "compiled-disk", bytes: number): void;
  /** The compiler is done with a module, whether it compiled or not. */
  compileEnded(seconds: number): void;
  /** A snapshot of a module was taken, or there is none. */
  snapshotEnded(outcome: "taken" | "none"): void;
  /** A Go module ran without a snapshot. */
  snapshotMissed(reason: SnapshotMiss): void;
  /** What came of the search for published code; counted only where somebody's would be believed. */
  codeObtained(outcome: CodeOutcome): void;
  /** A peer offered the code of a module that this process lacks. */
  peerCopyEnded(outcome: "copied" | "failed" | "skipped"): void;
  /** A compiled module was brought into memory. */
  moduleLoaded(abi: 1 | 2): void;
  /** A run has its slot, or has given up waiting for one. */
  runQueued(seconds: number): void;
  /** How many runs hold a slot now. */
  runsInFlight(count: number): void;
  /** The sandbox is done with a run. */
  runEnded(outcome: RunOutcome, seconds: number, source: ModuleSource): void;
  /** Runs were refused memory `count` times. */
  memoryDenied(reason: MemoryDenialReason, count: number): void;
  /** A module was answered that asked for something over HTTP. */
  egressEnded(outcome: EgressOutcome): void;
  /** The operator policy was read again. */
  policyReloaded(result: "ok" | "error"): void;
  /** The server's certificates were read again. */
  certificatesReloaded(result: "ok" | "error"): void;
  /** A module was held to the signed module manifests. */
  presenceDecided(
    answer:
      "authority-refused" | "module-absent" | "module-ambiguous" | "present",
  ): void;
  /** How many bindings are in a state, or how many delivered files are refused. */
  signedManifests(
    state: "live" | "refused" | "untrusted" | "unusable" | "withdrawn",
    count: number,
  ): void;
  /** A connection was closed before it came to a call. */
  clientRefused(refusal: ClientRefusal): void;
  /** What came of a request that was to be recorded. */
  requestRecorded(outcome: RecordOutcome): void;
  /** A call of a step with `responseCache` was looked up. */
  responseLookedUp(result: "hit" | "miss"): void;
  /** After a miss, the response was not stored. */
  responseNotCached(reason: UncacheableReason): void;
  responseCacheBytes(bytes: number): void;
  /** A call, download or compile was refused in order to protect other tenants. */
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

/** Why a run did not begin with a snapshot; `docs/sandbox.md` describes each. */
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
  "failed",
  "fatal",
  "zero-ttl",
  "request",
  "full",
] as const;
export type UncacheableReason = (typeof UNCACHEABLE_REASONS)[number];

/** SHA-256 hashes of a request with its maps sorted, as opaque strings. */
export interface RequestHashes {
  /** Of the whole request except `meta.tag`, and of the caller's context. */
  readonly key: string;
  readonly observed: string;
  readonly input: string;
}
