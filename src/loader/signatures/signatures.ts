import { setImmediate as nextTurn } from "node:timers/promises";

import { LRUCache } from "lru-cache";

import { escaped } from "../../common/errors.js";
import type { Followed } from "../../util/watched-file.js";
import type {
  Clock,
  Digest,
  LogFields,
  Logger,
  RequestScope,
  SignatureDemand,
} from "../../common/ports.js";
import { isUnreachable, LoaderError, refuse } from "../error.js";
import { createFlights, FAILURE_HOLDS_MS } from "../single-flight.js";
import type { Puller, Registry } from "../oci/registry.js";
import type {
  SignatureStore,
  SignedSubject,
} from "../store/signature-store.js";
import { type Evidence, examine, type Trust } from "./evidence.js";
import { findEvidence } from "./referrers.js";

/** Holds modules to the operator's demand that they be signed. */
export interface Signatures {
  /**
   * Returns when a signature of the digest is good enough for the demand: from memory; else one that was
   * kept on disk; else one from a repository. A signature counts only for the demand's repository.
   * @param places repositories that may have it, in the order in which they are asked
   * @throws LoaderError signature-missing, signature-invalid, signature-unchecked, its reason alone
   */
  check(
    digest: Digest,
    places: readonly (() => Promise<Puller>)[],
    demand: SignatureDemand,
    scope: RequestScope,
  ): Promise<void>;
}

/** What {@link createSignatures} works with. */
export interface SignaturesParts {
  readonly trust: Pick<Followed<Trust>, "current">;
  readonly registry: Registry;
  readonly store: SignatureStore;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A digest that is to be signed, and what its signatures are held to. */
interface Case {
  readonly digest: Digest;
  readonly demand: SignatureDemand;
  readonly trusted: Trust;
}

const BUDGET_MS = 10_000;
const MAX_ACCEPTED = 10_000;
const MAX_REASONS = 5;
const DAY_MS = 86_400_000;
/** How long a record without a repository counts before the registry is tried again. */
const OUTAGE_RETRY_MS = 300_000;

export function createSignatures(parts: SignaturesParts): Signatures {
  const { clock, logger, registry, store, trust } = parts;
  /** When each accepted record was last marked as used, by repository, digest, demand and trust. */
  const accepted = new LRUCache<string, number>({ max: MAX_ACCEPTED });
  /** When a record without a repository was accepted during an outage, by the same key. */
  const acceptedInOutage = new LRUCache<string, number>({ max: MAX_ACCEPTED });
  const flights = createFlights<undefined>(
    { budgetMs: BUDGET_MS, failureHoldsMs: FAILURE_HOLDS_MS },
    clock,
  );

  /** Whose good signature it is; else why it is none. */
  async function judge(
    evidence: Evidence,
    { demand, digest, trusted }: Case,
  ): Promise<{ readonly signer: string } | { readonly reason: string }> {
    const finding = examine(evidence, digest, trusted);
    switch (finding.kind) {
      case "useless":
        return finding;
      case "by-key":
        return { signer: `key ${finding.fingerprint}` };
      case "by-signer": {
        const { identity, issuer } = finding.signer;
        const signer = `${escaped(identity, 400)} (issuer ${escaped(issuer, 400)})`;
        return (await demand.trusts(finding.signer))
          ? { signer }
          : {
              reason: `keyless signature by ${signer} is not trusted for ${demand.location}: no trustSigner rule in the operator policy permits it`,
            };
      }
    }
  }

  async function keptIsGood(
    one: Case,
    subject: SignedSubject,
    { logFields }: RequestScope,
  ): Promise<boolean> {
    for (const evidence of (await store.read(subject)) ?? []) {
      const judged = await judge(evidence, one);
      if ("reason" in judged) continue;
      sayWhose(judged.signer, "the cache directory", one, logFields);
      await store.touch(subject);
      return true;
    }
    return false;
  }

  /** Returns when one is good, whatever lies beside it. */
  async function find(
    one: Case,
    puller: Puller,
    scope: RequestScope,
  ): Promise<undefined> {
    const { digest } = one;
    const reasons = new Set<string>();
    let unanswered: LoaderError | null = null;
    if (await keptIsGood(one, subjectOf(one), scope)) return undefined;
    for await (const found of findEvidence(
      { registry, puller, scope },
      digest,
    )) {
      if (found.kind === "unanswered") unanswered ??= found.error;
      if (found.kind === "useless") reasons.add(found.reason);
      if (found.kind !== "evidence") continue;
      const judged = await judge(found.evidence, one);
      if ("reason" in judged) {
        reasons.add(judged.reason);
        // A keyless one takes some 10 ms to verify, and others wait for the same thread.
        await nextTurn();
        continue;
      }
      sayWhose(judged.signer, found.where, one, scope.logFields);
      await store.keep(subjectOf(one), found.evidence);
      return undefined;
    }
    throw refusalFor(reasons, unanswered);
  }

  /**
   * Falls back to a record of an earlier release, which names no repository. It counts only during
   * an outage, and only until the repository has responded once. The caller still has to prove that
   * the repository delivered the module.
   */
  async function legacyIsGood(
    one: Case,
    refusal: LoaderError,
    scope: RequestScope,
  ): Promise<boolean> {
    const legacy = { location: null, digest: one.digest };
    if ((await store.read(subjectOf(one))) !== null) return false;
    if (isUnreachable(refusal.cause)) return keptIsGood(one, legacy, scope);
    const hasResponded = refusal.code !== "signature-unchecked";
    if (hasResponded && (await store.read(legacy)) !== null)
      await store.keep(subjectOf(one), null);
    return false;
  }

  function sayWhose(
    signer: string,
    where: string,
    { demand, digest }: Case,
    logFields: LogFields,
  ): void {
    logger.info(
      { ...logFields, ref: demand.location, digest, signer, where },
      "the signature of a module is good",
    );
  }

  return {
    async check(digest, places, demand, scope) {
      const trusted = trust.current();
      const one = { demand, digest, trusted };
      const key = `${demand.location} ${digest} ${trusted.key} ${demand.key}`;
      const usedAtMs = accepted.get(key);
      const nowMs = clock.monotonicMs();
      if (usedAtMs !== undefined) {
        if (nowMs - usedAtMs < DAY_MS) return;
        accepted.set(key, nowMs);
        await store.touch(subjectOf(one));
        return;
      }
      if (nowMs - (acceptedInOutage.get(key) ?? -Infinity) < OUTAGE_RETRY_MS)
        return;
      const refusals: LoaderError[] = [];
      for (const place of places) {
        const puller = await place();
        const { at, identity } = puller;
        try {
          await flights.share(
            `${key} ${at.location} ${identity}`,
            (own) => find(one, puller, own),
            scope,
          );
          accepted.set(key, nowMs);
          return;
        } catch (thrown) {
          if (!isAboutSignature(thrown)) throw thrown;
          refusals.push(thrown);
        }
      }
      const refusal = worstOf(refusals);
      if (!(await legacyIsGood(one, refusal, scope))) throw refusal;
      acceptedInOutage.set(key, nowMs);
    },
  };
}

function subjectOf({ demand, digest }: Case): SignedSubject {
  return { location: demand.location, digest };
}

function refusalFor(
  reasons: ReadonlySet<string>,
  unanswered: LoaderError | null,
): LoaderError {
  if (unanswered !== null)
    return refuse(
      "signature-unchecked",
      `its signature could not be checked: ${unanswered.message}`,
      unanswered,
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

/** One place that did not answer may have the signature that the others lack. */
const CODES = [
  "signature-unchecked",
  "signature-invalid",
  "signature-missing",
] as const;

function isAboutSignature(thrown: unknown): thrown is LoaderError {
  return (
    thrown instanceof LoaderError &&
    (CODES as readonly string[]).includes(thrown.code)
  );
}

function worstOf([first, ...others]: readonly LoaderError[]): LoaderError {
  const rankOf = ({ code }: LoaderError) =>
    (CODES as readonly string[]).indexOf(code);
  if (first === undefined) throw new Error("a module without a repository");
  return others.reduce(
    (worst, next) => (rankOf(next) < rankOf(worst) ? next : worst),
    first,
  );
}
