/** The metrics recorder, and the values of its labels. */
import type { RunUsage } from "./run.js";
import type { ModuleSource } from "./source.js";

/**
 * The outcome of a module's HTTP request. `refused`: a rule denied it or it was invalid. `budget`:
 * it exceeded a per-request or per-run limit. `error`: the server or the network failed.
 */
export type EgressOutcome = "ok" | "refused" | "budget" | "error";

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
