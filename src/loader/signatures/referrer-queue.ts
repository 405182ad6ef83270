/** The order in which a module's referrers are searched for a signature. */
import type { Digest } from "../../common/ports.js";
import type { Referrer } from "../oci/referrers.js";
import { SIGNATURE_PREDICATE } from "./evidence.js";

export const BUNDLE = "application/vnd.dev.sigstore.bundle.v0.3+json";
export const PREDICATE_TYPE = "dev.sigstore.bundle.predicateType";
/** Some registries report this type for every artifact with an empty config, including bundles. */
const EMPTY = "application/vnd.oci.empty.v1+json";
/**
 * With `--registry-referrers-mode oci-1-1`, cosign stores .sig-format layers in a referrer of this
 * type.
 */
const COSIGN_SIGNATURE = "application/vnd.dev.cosign.artifact.sig.v1+json";

/** What a referrers list can say about an entry, the most likely signature first. */
const RANKS = ["signature", "unknown", "attestation", "other"] as const;
export type Rank = (typeof RANKS)[number];

/** Hands out each referrer once: pages can overlap, and both lists may have the same entry. */
export class ReferrerQueue {
  readonly #waiting = new Map<Digest, Rank>();
  readonly #taken = new Set<Digest>();

  /** The number of distinct referrers that were added. */
  get size(): number {
    return this.#waiting.size + this.#taken.size;
  }

  add(referrers: readonly Referrer[]): void {
    for (const referrer of referrers)
      if (!this.#taken.has(referrer.digest))
        this.#waiting.set(referrer.digest, rankOf(referrer));
  }

  /** Takes the referrers up to a rank, in order, until `maxTaken` have been taken in total. */
  take(lastRank: Rank, maxTaken: number): Digest[] {
    const waiting = [...this.#waiting];
    const taken = RANKS.slice(0, RANKS.indexOf(lastRank) + 1)
      .flatMap((wanted) => waiting.filter(([, rank]) => rank === wanted))
      .slice(0, maxTaken - this.#taken.size)
      .map(([digest]) => digest);
    for (const digest of taken) {
      this.#waiting.delete(digest);
      this.#taken.add(digest);
    }
    return taken;
  }
}

/** A list's metadata is not verified, and cosign before 3.1 may label an attestation as a signature. */
function rankOf({ annotations, artifactType }: Referrer): Rank {
  const predicate = annotations.get(PREDICATE_TYPE);
  if (predicate === SIGNATURE_PREDICATE || artifactType === COSIGN_SIGNATURE)
    return "signature";
  if (predicate !== undefined) return "attestation";
  return [BUNDLE, EMPTY, null].includes(artifactType) ? "unknown" : "other";
}
