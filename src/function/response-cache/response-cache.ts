/** Skips the run of a module when its request repeats. See docs/response-cache.md. */
import type { Grants } from "../../admission/index.js";
import type {
  Clock,
  Metrics,
  RequestScope,
  UncacheableReason,
} from "../../common/ports.js";
import type { Engine, ModuleLease, RunRequest } from "../../engine/index.js";
import { FunctionError } from "../error.js";
import { readTtlNanos } from "../response/response-ttl.js";
import { hasMeta, scanResults, withTag } from "../response/response.js";
import { type CachedResponse, ResponseStore } from "./response-store.js";

type MissOutcome = "stored" | UncacheableReason;
export type CacheOutcome = "hit" | MissOutcome;

/** A call of a step that sets `responseCache`. */
export interface CachedCall {
  readonly maxAgeMs: number;
  readonly grants: Grants;
  /** Identifies the composite resource. Used only for eviction. */
  readonly xr: string;
  /** `meta.tag` of the request. */
  readonly tag: string;
  /** Awaited before the run or the check waits for a slot. It may reject to refuse the call. */
  readonly onLookup: (isHit: boolean) => Promise<void>;
  readonly onOutcome: (outcome: CacheOutcome) => void;
}

export interface ResponseCache {
  /** Like {@link Engine.run}, but may return the response of an earlier run. */
  run(
    lease: ModuleLease,
    request: RunRequest,
    scope: RequestScope,
    call: CachedCall,
  ): Promise<Uint8Array>;
}

export interface ResponseCacheParts {
  readonly engine: Pick<Engine, "admitCheck" | "hashRequest" | "run">;
  readonly clock: Clock;
  readonly metrics: Metrics;
}

export function createResponseCache(
  maxBytes: number,
  { engine, clock, metrics }: ResponseCacheParts,
): ResponseCache {
  const store = new ResponseStore(maxBytes, clock, (bytes) =>
    metrics.responseCacheBytes(bytes),
  );
  return {
    async run(lease, request, scope, call) {
      const context = contextOf(lease, request, call.grants);
      const hashes = await engine.hashRequest(request.bytes, context);
      const cached = hashes && store.get(call.xr, hashes);
      metrics.responseLookedUp(cached ? "hit" : "miss");
      await call.onLookup(Boolean(cached));
      if (cached) {
        call.onOutcome("hit");
        await engine.admitCheck(lease, request, cached.bytes, scope);
        // A response without `meta` has no tag to replace; the caller adds one.
        return cached.ttlMs === null
          ? cached.bytes
          : withTag(cached.bytes, call.tag);
      }

      const expiresAtMs = clock.monotonicMs() + call.maxAgeMs;
      const run = { attemptedEgress: false, wasDenied: false };
      const keep = (bytes: Uint8Array): MissOutcome => {
        if (run.attemptedEgress) return "egress";
        // A hit would not report the denial, and so would not fail the call.
        if (run.wasDenied) return "denied";
        if (hashes === null) return "request";
        const response = cacheable(bytes);
        if (typeof response === "string") return response;
        const isStored = store.set(
          call.xr,
          hashes,
          response,
          expiresAtMs,
          scope.demand?.tenant,
        );
        return isStored ? "stored" : "full";
      };
      let outcome: MissOutcome = "failed";
      try {
        const bytes = await engine.run(
          lease,
          {
            ...request,
            onEgressAttempt: () => (run.attemptedEgress = true),
            onDenials(denials) {
              run.wasDenied = true;
              request.onDenials?.(denials);
            },
          },
          scope,
        );
        outcome = keep(bytes);
        return bytes;
      } finally {
        if (outcome !== "stored") metrics.responseNotCached(outcome);
        call.onOutcome(outcome);
      }
    },
  };
}

/**
 * The cache key component that covers every input of a run other than the request. It includes the
 * signer of precompiled code, so that a response is not served after that key is withdrawn.
 */
function contextOf(
  { digest, signedBy }: ModuleLease,
  { limits, env, stepEnv }: RunRequest,
  { carried, egress, privateTmp }: Grants,
): string {
  const grants = [[...carried], egress?.rules ?? null, privateTmp];
  return JSON.stringify([digest, signedBy, limits, env, stepEnv, grants]);
}

function cacheable(bytes: Uint8Array): CachedResponse | UncacheableReason {
  try {
    const { fatal, isComplete } = scanResults(bytes);
    if (fatal !== null) return "fatal";
    if (!isComplete) return "failed";
    if (!hasMeta(bytes)) return { bytes, ttlMs: null };
    const ttlMs = Number(readTtlNanos(bytes)) / 1e6;
    return ttlMs > 0 ? { bytes, ttlMs } : "zero-ttl";
  } catch (thrown) {
    if (thrown instanceof FunctionError) return "failed";
    throw thrown;
  }
}
