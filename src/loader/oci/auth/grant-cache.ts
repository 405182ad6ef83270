import { LRUCache } from "lru-cache";
import type { Clock, RequestScope } from "../../../common/ports.js";
import { awaitInScope } from "../../../common/request-scope.js";
import { refuse, timedOut } from "../../error.js";

/** The authorization that is sent to a registry after a challenge. */
export interface Grant {
  /** The value of the `Authorization` header. Secret. */
  readonly authorization: string;
  /** Whether the grant is a credential, or was obtained with one. */
  readonly usedCredential: boolean;
  /** The expiry time, on the `Clock.monotonicMs` clock. */
  readonly expiresAtMs: number;
  /** Identifies how the grant was obtained. Grants with the same source are interchangeable. */
  readonly source: string;
}

/** Caches grants by repository, actions and credential. */
export interface GrantCache {
  /** Returns `undefined` if the grant is missing or expired. */
  get(key: string): Grant | undefined;
  set(key: string, grant: Grant): void;
  /** Deletes the entry only if it is still this grant, so that a newer one survives. */
  invalidate(key: string, grant: Grant | undefined): void;
  /**
   * Deduplicates token requests: concurrent callers with the same `source` share one call of
   * `start`. Each caller stops waiting when it is cancelled or its deadline passes, while the call
   * continues for the others. Unlike `createSingleFlight`, this reports a missed deadline as an
   * outage.
   * @param tokenServer the host, for error messages
   * @throws LoaderError resolve-cancelled, registry-unreachable, and any error from `start`
   */
  share(
    source: string,
    tokenServer: string,
    scope: RequestScope,
    start: () => Promise<Grant>,
  ): Promise<Grant>;
}

const MAX_GRANTS = 1000;

export function createGrantCache(clock: Clock): GrantCache {
  const grants = new LRUCache<string, Grant>({ max: MAX_GRANTS });
  const flights = new Map<string, Promise<Grant>>();
  return {
    get(key) {
      const grant = grants.get(key);
      const isUsable =
        grant !== undefined && clock.monotonicMs() < grant.expiresAtMs;
      return isUsable ? grant : undefined;
    },
    set(key, grant) {
      grants.set(key, grant);
    },
    invalidate(key, grant) {
      if (grants.peek(key) === grant) grants.delete(key);
    },
    share(source, tokenServer, scope, start) {
      let flight = flights.get(source);
      if (flight === undefined) {
        flight = start().finally(() => flights.delete(source));
        flights.set(source, flight);
      }
      return awaitInScope(flight, scope, clock, (why) => {
        throw why === "cancelled"
          ? refuse(
              "resolve-cancelled",
              `the request was cancelled while waiting for a token from ${tokenServer}`,
            )
          : timedOut(
              tokenServer,
              "the deadline passed while waiting for a token",
            );
      });
    },
  };
}
