import assert from "node:assert";
import { setImmediate as nextTurn } from "node:timers/promises";

import { LRUCache } from "lru-cache";

import { demandOf } from "../../common/demand.js";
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
import {
  createRequestScope,
  detachedScope,
} from "../../common/request-scope.js";
import { digestOf } from "../chunks.js";
import { isCausedByOutage, LoaderError, refuse, withDetail } from "../error.js";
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
import { createTenantQueue } from "../tenant-queue.js";
import { entryLimit } from "../../util/lru.js";
import { verifyEvidence, type Trust, type VerifyResult } from "./evidence.js";
import type { KeylessVerifier } from "./keyless-verifier.js";
import {
  findEvidence,
  type RejectedReferrers,
  type SearchResult,
} from "./referrers.js";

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
  readonly keyless: Pick<KeylessVerifier, "verify">;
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

/** The signer of a valid, trusted signature, the reason for rejecting it, or why that is unknown. */
type Verdict =
  | {
      readonly kind: "trusted";
      readonly signer: string;
      readonly found: Candidate;
    }
  | Exclude<SearchResult, { kind: "evidence" }>;

type Found = Omit<Extract<SearchResult, { kind: "evidence" }>, "kind">;

/** A signature, with the result of the checks that need no worker thread. */
interface Candidate extends Found {
  readonly checked: VerifyResult;
}

/**
 * The CPU limits of a keyless bundle. A valid one takes about 20 ms, or 70 ms in a new thread. One
 * that exceeds the first limit gets the second after the module's other signatures, so that neither
 * forged bundles nor a busy machine hide a valid one.
 */
const FIRST_LIMIT_MS = 250;
const SECOND_LIMIT_MS = 2_000;
const MAX_SLOW_BUNDLES = 10_000;
/** The limit on the keyless signatures that one lookup verifies. Attestations are not verified. */
const MAX_KEYLESS_BUNDLES = 101;
const TOO_MANY_KEYLESS = `only its first ${MAX_KEYLESS_BUNDLES} keyless signatures were checked: delete the ones that are not trusted`;
/** Room for about 10,000 referrers. */
const MAX_REJECTION_CHARS = 4_000_000;

const TIMEOUTS: Timeouts = { budgetMs: 10_000, coldBudgetMs: 60_000 };
const MAX_ACCEPTED = 10_000;
const MAX_REASONS = 5;
/**
 * How long a legacy record, which names no repository, is accepted during an outage before the
 * registry is tried again.
 */
const OUTAGE_RETRY_MS = 300_000;

export function createSignatures(deps: SignaturesDeps): Signatures {
  const { clock, keyless, logger, registry, store, trust } = deps;
  /** The names of accepted records, keyed by repository, digest, requirement and trust material. */
  const accepted = new LRUCache<string, string>(entryLimit(MAX_ACCEPTED));
  /** When each legacy record was accepted during an outage. Uses the same keys as `accepted`. */
  const acceptedInOutage = new LRUCache<string, number>(
    entryLimit(MAX_ACCEPTED),
  );
  /**
   * How often each bundle has exceeded a limit, by its digest. A lookup that timed out therefore gets
   * further when it is retried.
   */
  const overruns = new LRUCache<Digest, number>(entryLimit(MAX_SLOW_BUNDLES));
  /** See {@link RejectedReferrers}. */
  const rejections = new LRUCache<string, readonly string[]>({
    maxSize: MAX_REJECTION_CHARS,
    sizeCalculation: (reasons, key) => key.length + reasons.join().length,
  });
  const lookups = createTenantQueue(clock);
  const flights = createSingleFlight<undefined>(
    { ...TIMEOUTS, failureTtlMs: FAILURE_TTL_MS },
    clock,
  );

  const overrunsOf = (found: Candidate) => overruns.get(idOf(found)) ?? 0;

  function rejectedFor({ digest, trusted }: SignatureCheck): RejectedReferrers {
    const keyOf = (referrer: Digest) => `${digest} ${trusted.key} ${referrer}`;
    return {
      get: (referrer) => rejections.get(keyOf(referrer)),
      set: (referrer, reasons) => rejections.set(keyOf(referrer), reasons),
    };
  }

  async function evaluate(
    found: Candidate,
    { requirement }: SignatureCheck,
    cpuLimitMs: number,
    scope: RequestScope,
  ): Promise<Verdict> {
    const { checked, evidence } = found;
    const result =
      checked.kind === "keyless"
        ? await keyless.verify(
            { bundle: evidence.text, trustedRoot: checked.trustedRoot },
            cpuLimitMs,
            scope,
          )
        : checked;
    switch (result.kind) {
      case "invalid":
        return result;
      case "unfinished":
        if (result.hasRun) overruns.set(idOf(found), overrunsOf(found) + 1);
        return { kind: "unavailable", error: unfinishedError(result.detail) };
      case "by-key":
        return { kind: "trusted", signer: `key ${result.fingerprint}`, found };
      case "by-signer": {
        const { caller, identity, issuer } = result.signer;
        const signer = `${escaped(identity, 400)} (issuer ${escaped(issuer, 400)})`;
        const untrusted = (cause: string) =>
          ({
            kind: "invalid",
            reason: `keyless signature by ${signer} is not trusted for ${requirement.location}: ${cause}`,
          }) as const;
        if (!(await requirement.trusts({ issuer, identity })))
          return untrusted(
            "no trustSigner rule in the operator policy permits it",
          );
        if (
          caller !== undefined &&
          !(await requirement.trusts({ issuer, identity: caller }))
        )
          return untrusted(
            `another owner's workflow called it, and no trustSigner rule in the operator policy permits that identity too: ${escaped(caller, 400)}`,
          );
        return { kind: "trusted", signer, found };
      }
    }
  }

  async function hasValidStored(
    target: SignatureCheck,
    subject: SignedSubject,
    scope: RequestScope,
  ): Promise<boolean> {
    for (const evidence of (await store.read(subject)) ?? []) {
      const where = "the cache directory";
      const found = candidateOf({ evidence, where }, target);
      const verdict = await evaluate(found, target, SECOND_LIMIT_MS, scope);
      if (verdict.kind !== "trusted") continue;
      logSigner(verdict.signer, found.where, target, scope.logFields);
      return true;
    }
    return false;
  }

  /** Yields the verdict on each signature in the repository, and last on the slow bundles, the least tried first. */
  async function* verdictsIn(
    target: SignatureCheck,
    puller: Puller,
    scope: RequestScope,
  ): AsyncGenerator<Verdict> {
    const slow: { found: Candidate; count: number }[] = [];
    const repository = { registry, puller, scope };
    const rejected = rejectedFor(target);
    const results = findEvidence(repository, target.digest, rejected);
    let keylessBundles = 0;
    for await (const result of results) {
      if (result.kind !== "evidence") {
        // If slow bundles have used up the time, the registry is not to blame.
        if (slow.length === 0 || clock.monotonicMs() < scope.deadlineAtMs)
          yield result;
        continue;
      }
      const found = candidateOf(result, target);
      if (found.checked.kind === "invalid" && result.referrer !== undefined)
        rejected.set(result.referrer, [found.checked.reason]);
      if (found.checked.kind === "keyless") keylessBundles += 1;
      if (
        found.checked.kind === "keyless" &&
        keylessBundles > MAX_KEYLESS_BUNDLES
      ) {
        yield { kind: "over-limit", reason: TOO_MANY_KEYLESS };
        continue;
      }
      const verdict =
        overrunsOf(found) > 0
          ? null
          : await evaluate(found, target, FIRST_LIMIT_MS, scope);
      if (verdict !== null && verdict.kind !== "unavailable") yield verdict;
      else slow.push({ found, count: overrunsOf(found) });
    }
    for (const { found } of slow.sort((a, b) => a.count - b.count))
      yield await evaluate(found, target, SECOND_LIMIT_MS, scope);
  }

  /** A lookup in the registry holds megabytes of lists and bundles, so a tenant's lookups take turns. */
  async function find(
    target: SignatureCheck,
    puller: Puller,
    scope: RequestScope,
  ): Promise<undefined> {
    if (await hasValidStored(target, subjectOf(target), scope))
      return undefined;
    const budgetMs = scope.deadlineAtMs - clock.monotonicMs();
    const demand = demandOf(scope);
    const turn = await lookups.enter(null, demand);
    if (turn.kind !== "started")
      throw refuse(
        "signature-unchecked",
        "its signature could not be checked: too many of the tenant's signature lookups are queued",
      );
    try {
      const deadlineAtMs = clock.monotonicMs() + budgetMs;
      const { logFields } = scope;
      const lookupScope = createRequestScope({
        deadlineAtMs,
        logFields,
        demand,
      });
      await findInRegistry(target, puller, lookupScope);
      return undefined;
    } finally {
      turn.end();
    }
  }

  /** Resolves as soon as one signature is valid, regardless of any invalid ones. */
  async function findInRegistry(
    target: SignatureCheck,
    puller: Puller,
    scope: RequestScope,
  ): Promise<void> {
    const reasons = new Set<string>();
    const limits = new Set<string>();
    let lookupError: LoaderError | null = null;
    for await (const verdict of verdictsIn(target, puller, scope)) {
      if (verdict.kind === "unavailable") lookupError ??= verdict.error;
      if (verdict.kind === "invalid") reasons.add(verdict.reason);
      if (verdict.kind === "over-limit") limits.add(verdict.reason);
      if (verdict.kind === "trusted") {
        const { found } = verdict;
        logSigner(verdict.signer, found.where, target, scope.logFields);
        await store.keep(subjectOf(target), found.evidence);
        return;
      }
      // Yield to the event loop, because a module may have hundreds of signatures.
      await nextTurn();
    }
    const firstReasons = [...reasons].slice(0, MAX_REASONS);
    throw refusalFor([...firstReasons, ...limits], lookupError);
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

function candidateOf(
  { evidence, where }: Found,
  { digest, trusted }: SignatureCheck,
): Candidate {
  const checked = verifyEvidence(evidence, digest, trusted);
  return { evidence, where, checked };
}

function idOf({ evidence }: Candidate): Digest {
  return digestOf(Buffer.from(evidence.text));
}

function subjectOf({ requirement, digest }: SignatureCheck): SignedSubject {
  return { location: requirement.location, digest };
}

function unfinishedError(detail: string): LoaderError {
  return withDetail(
    refuse(
      "signature-unchecked",
      "a keyless signature was not verified in time: it is malformed, or the runtime is busy",
    ),
    detail,
  );
}

function refusalFor(
  reasons: readonly string[],
  lookupError: LoaderError | null,
): LoaderError {
  if (lookupError !== null)
    return refuse(
      "signature-unchecked",
      `its signature could not be checked: ${lookupError.message}`,
      lookupError,
    );
  if (reasons.length === 0)
    return refuse(
      "signature-missing",
      "it carries no cosign signature (neither a Sigstore bundle among its referrers nor a .sig tag): sign it with `cosign sign`, or if it is a copy, copy it again with its signatures (`oras cp -r`)",
    );
  return refuse(
    "signature-invalid",
    `no valid cosign signature: ${reasons.join("; ")}`,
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
