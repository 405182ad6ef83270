import assert from "node:assert";
import { setImmediate as nextTurn } from "node:timers/promises";

import { LRUCache } from "lru-cache";

import { escaped } from "../../common/errors.js";
import type { WatchedValue } from "../../util/watched-file.js";
import type {
  Clock,
  Digest,
  LogFields,
  Logger,
  RequestScope,
  SignatureRequirement,
} from "../../common/ports.js";
import { detachedScope } from "../../common/request-scope.js";
import { isCausedByOutage, LoaderError, refuse } from "../error.js";
import type { Timeouts } from "../limits.js";
import {
  awaitBackgroundWork,
  createSingleFlight,
  FAILURE_TTL_MS,
} from "../single-flight.js";
import type { Puller, Registry } from "../oci/registry.js";
import {
  recordNameOf,
  type SignatureStore,
  type SignedSubject,
} from "../store/signature-store.js";
import { entryLimit } from "../../util/lru.js";
import { type Evidence, verifyEvidence, type Trust } from "./evidence.js";
import { findEvidence } from "./referrers.js";

/** Enforces the operator's signature requirements. */
export interface Signatures {
  /**
   * Resolves if the digest has a signature that meets the requirement. Checks memory first, then
   * signatures stored on disk, then the repositories. A signature is valid only for the
   * requirement's repository.
   * @param repositories the repositories to query, in order
   * @throws LoaderError signature-missing, signature-invalid or signature-unchecked, without a
   * module prefix
   */
  check(
    digest: Digest,
    repositories: readonly (() => Promise<Puller>)[],
    requirement: SignatureRequirement,
    scope: RequestScope,
  ): Promise<void>;
}

export interface SignaturesDeps {
  readonly trust: Pick<WatchedValue<Trust>, "current">;
  readonly registry: Registry;
  readonly store: SignatureStore;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A digest, with the requirement and trust material that its signatures are verified against. */
interface SignatureCheck {
  readonly digest: Digest;
  readonly requirement: SignatureRequirement;
  readonly trusted: Trust;
}

const TIMEOUTS: Timeouts = { budgetMs: 10_000, coldBudgetMs: 60_000 };
const MAX_ACCEPTED = 10_000;
const MAX_REASONS = 5;
/**
 * How long a legacy record, which names no repository, is accepted during an outage before the
 * registry is tried again.
 */
const OUTAGE_RETRY_MS = 300_000;

export function createSignatures(deps: SignaturesDeps): Signatures {
  const { clock, logger, registry, store, trust } = deps;
  /** The names of accepted records, keyed by repository, digest, requirement and trust material. */
  const accepted = new LRUCache<string, string>(entryLimit(MAX_ACCEPTED));
  /** When each legacy record was accepted during an outage. Uses the same keys as `accepted`. */
  const acceptedInOutage = new LRUCache<string, number>(
    entryLimit(MAX_ACCEPTED),
  );
  const flights = createSingleFlight<undefined>(
    { ...TIMEOUTS, failureTtlMs: FAILURE_TTL_MS },
    clock,
  );

  /** Returns the signer of a valid, trusted signature, or the reason for rejecting it. */
  async function evaluate(
    evidence: Evidence,
    { requirement, digest, trusted }: SignatureCheck,
  ): Promise<{ readonly signer: string } | { readonly reason: string }> {
    const result = verifyEvidence(evidence, digest, trusted);
    switch (result.kind) {
      case "invalid":
        return result;
      case "by-key":
        return { signer: `key ${result.fingerprint}` };
      case "by-signer": {
        const { identity, issuer } = result.signer;
        const signer = `${escaped(identity, 400)} (issuer ${escaped(issuer, 400)})`;
        return (await requirement.trusts(result.signer))
          ? { signer }
          : {
              reason: `keyless signature by ${signer} is not trusted for ${requirement.location}: no trustSigner rule in the operator policy permits it`,
            };
      }
    }
  }

  async function hasValidStored(
    target: SignatureCheck,
    subject: SignedSubject,
    { logFields }: RequestScope,
  ): Promise<boolean> {
    for (const evidence of (await store.read(subject)) ?? []) {
      const verdict = await evaluate(evidence, target);
      if ("reason" in verdict) continue;
      logSigner(verdict.signer, "the cache directory", target, logFields);
      return true;
    }
    return false;
  }

  /** Resolves as soon as one signature is valid, regardless of any invalid ones. */
  async function find(
    target: SignatureCheck,
    puller: Puller,
    scope: RequestScope,
  ): Promise<undefined> {
    const { digest } = target;
    const reasons = new Set<string>();
    let lookupError: LoaderError | null = null;
    if (await hasValidStored(target, subjectOf(target), scope))
      return undefined;
    for await (const found of findEvidence(
      { registry, puller, scope },
      digest,
    )) {
      if (found.kind === "unavailable") lookupError ??= found.error;
      if (found.kind === "invalid") reasons.add(found.reason);
      if (found.kind !== "evidence") continue;
      const verdict = await evaluate(found.evidence, target);
      if ("reason" in verdict) {
        reasons.add(verdict.reason);
        // Yield to the event loop, because verifying a keyless signature takes about 10 ms.
        await nextTurn();
        continue;
      }
      logSigner(verdict.signer, found.where, target, scope.logFields);
      await store.keep(subjectOf(target), found.evidence);
      return undefined;
    }
    throw refusalFor(reasons, lookupError);
  }

  /**
   * Falls back to a legacy record: one written by an earlier release, which names no repository. It
   * is accepted only during an outage, and only until the repository has responded once. The caller
   * still has to verify that the repository served the module.
   */
  async function hasValidLegacyRecord(
    target: SignatureCheck,
    refusal: LoaderError,
    scope: RequestScope,
  ): Promise<boolean> {
    const legacy = { location: null, digest: target.digest };
    if ((await store.read(subjectOf(target))) !== null) return false;
    if (isCausedByOutage(refusal)) return hasValidStored(target, legacy, scope);
    const hasResponded = refusal.code !== "signature-unchecked";
    if (hasResponded && (await store.read(legacy)) !== null)
      await store.keep(subjectOf(target), null);
    return false;
  }

  function logSigner(
    signer: string,
    where: string,
    { requirement, digest }: SignatureCheck,
    logFields: LogFields,
  ): void {
    logger.info(
      { ...logFields, ref: requirement.location, digest, signer, where },
      "module signature verified",
    );
  }

  /** Searches the repositories in order, and records the result even if its caller has timed out. */
  async function search(
    key: string,
    target: SignatureCheck,
    repositories: readonly (() => Promise<Puller>)[],
    scope: RequestScope,
  ): Promise<void> {
    const refusals: LoaderError[] = [];
    for (const getPuller of repositories) {
      const puller = await getPuller();
      const { at, identity } = puller;
      try {
        await flights.share(
          `${key} ${at.location} ${identity}`,
          (workScope) => find(target, puller, workScope),
          scope,
        );
        accepted.set(key, recordNameOf(subjectOf(target)));
        return;
      } catch (thrown) {
        if (!isSignatureError(thrown)) throw thrown;
        refusals.push(thrown);
      }
    }
    const refusal = worstOf(refusals);
    if (!(await hasValidLegacyRecord(target, refusal, scope))) throw refusal;
    acceptedInOutage.set(key, clock.monotonicMs());
  }

  return {
    async check(digest, repositories, requirement, scope) {
      const trusted = trust.current();
      const target = { requirement, digest, trusted };
      const key = `${requirement.location} ${digest} ${trusted.key} ${requirement.key}`;
      const name = accepted.get(key);
      if (name !== undefined && store.records.use(name)) return;
      accepted.delete(key);
      const nowMs = clock.monotonicMs();
      if (nowMs - (acceptedInOutage.get(key) ?? -Infinity) < OUTAGE_RETRY_MS)
        return;
      const searching = search(key, target, repositories, detachedScope(scope));
      await awaitBackgroundWork(searching, scope, clock);
    },
  };
}

function subjectOf({ requirement, digest }: SignatureCheck): SignedSubject {
  return { location: requirement.location, digest };
}

function refusalFor(
  reasons: ReadonlySet<string>,
  lookupError: LoaderError | null,
): LoaderError {
  if (lookupError !== null)
    return refuse(
      "signature-unchecked",
      `its signature could not be checked: ${lookupError.message}`,
      lookupError,
    );
  if (reasons.size === 0)
    return refuse(
      "signature-missing",
      "it carries no cosign signature (neither a Sigstore bundle among its referrers nor a .sig tag): sign it with `cosign sign`, or if it is a copy, copy it again with its signatures (`oras cp -r`)",
    );
  return refuse(
    "signature-invalid",
    `no valid cosign signature: ${[...reasons].slice(0, MAX_REASONS).join("; ")}`,
  );
}

/**
 * Error codes in order of precedence. An unavailable repository ranks first, because it may have
 * the signature that the other repositories lack.
 */
const CODES = [
  "signature-unchecked",
  "signature-invalid",
  "signature-missing",
] as const;

function isSignatureError(thrown: unknown): thrown is LoaderError {
  return (
    thrown instanceof LoaderError &&
    (CODES as readonly string[]).includes(thrown.code)
  );
}

function worstOf([first, ...others]: readonly LoaderError[]): LoaderError {
  const rankOf = ({ code }: LoaderError) =>
    (CODES as readonly string[]).indexOf(code);
  assert(first, "a module without a repository");
  return others.reduce(
    (worst, next) => (rankOf(next) < rankOf(worst) ? next : worst),
    first,
  );
}
