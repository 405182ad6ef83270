import { createHash } from "node:crypto";

import { errorText, quoted } from "../../common/errors.js";
import type { Digest } from "../../common/ports.js";
import { admitManifest, checkAlias } from "./admit.js";
import {
  readVerified,
  type VerifiedManifest,
  verifyCarrier,
} from "./carrier.js";
import { PresenceError } from "./error.js";
import type { PinnedKey } from "./keys.js";
import type { SignedManifest } from "./manifest.js";
import type { RecordName, Records } from "./records.js";

/** Keys by their ids. */
export type Keys = ReadonlyMap<string, PinnedKey>;

/** What a binding is on this host. */
export interface AppliedBinding {
  readonly binding: string;
  readonly generation: bigint;
  /**
   * `live`, or `withdrawn` for good; `untrusted` when no pinned key vouches for it any more, and
   * `unusable` when its record is no manifest of it.
   */
  readonly state: AppliedState;
  /** Null when it is unusable. */
  readonly manifest: SignedManifest | null;
  readonly digest: Digest | null;
  /** Null unless a pinned key vouches for it. */
  readonly keyId: string | null;
  /** Why it is neither live nor withdrawn. */
  readonly message: string | null;
}

export type AppliedState = "live" | "unusable" | "untrusted" | "withdrawn";

/** What one host has applied. */
export interface Applied {
  /** Learns what others have recorded; all records are read again when the keys are others. */
  refresh(keys: Keys): Promise<void>;
  /**
   * Takes what was delivered, and records it.
   * @param carrier what the candidate was verified in
   * @throws PresenceError why it is refused; Error when it cannot be recorded, and then only a withdrawal
   *   counts, in this process
   */
  take(
    candidate: VerifiedManifest,
    carrier: Uint8Array,
  ): Promise<"accept" | "replay">;
  /** What a carrier says that is recorded just so, and whose key is pinned: that was found out already. */
  known(carrier: Uint8Array): VerifiedManifest | null;
  all(): Iterable<AppliedBinding>;
  /** Grows whenever a binding becomes another, or none: what was refused may be taken now. */
  changes(): number;
}

export interface AppliedOptions {
  readonly coordinate: string;
  readonly reservedAliases: readonly string[];
  /** Null = a new host, which keeps nothing. */
  readonly records: Records | null;
  /** Whether it records what it accepts; else it knows it by itself. */
  readonly writes: boolean;
}

/** A host that knows nothing yet. */
export function createApplied(options: AppliedOptions): Applied {
  const { coordinate, records, reservedAliases, writes } = options;
  const bindings = new Map<string, AppliedBinding>();
  /** What live and withdrawn bindings were recorded with, by its hash. */
  const carriers = new Map<string, VerifiedManifest>();
  /** Bindings whose last delivery did not get to the disk. */
  const unrecorded = new Set<string>();
  let keysBefore: Keys | undefined;
  let changes = 0;

  function set(binding: AppliedBinding): void {
    bindings.set(binding.binding, binding);
    changes += 1;
  }

  async function refresh(keys: Keys): Promise<void> {
    const isRekeyed = keys !== keysBefore;
    keysBefore = keys;
    if (isRekeyed) carriers.clear();
    if (records === null) return;
    const news = [...(await records.list()).values()].filter((name) => {
      const known = bindings.get(name.binding);
      // What only this process knows has no record to read again.
      const isSame = name.generation === known?.generation;
      const isUnusable = known?.state === "unusable";
      return (
        name.generation > (known?.generation ?? 0n) ||
        (isSame && (isRekeyed || isUnusable))
      );
    });
    const read = news.map((name) => recorded(name, records, keys, carriers));
    for (const binding of await Promise.all(read)) set(binding);
  }

  function previousOf(binding: string): AppliedBinding | null {
    const previous = bindings.get(binding) ?? null;
    if (previous?.state !== "unusable") return previous;
    throw new PresenceError(
      "applied-unusable",
      `what this host recorded for ${quoted(binding)} cannot be used: ${String(previous.message)}`,
    );
  }

  function decide(candidate: VerifiedManifest): "accept" | "replay" {
    const previous = previousOf(candidate.manifest.binding);
    const before =
      previous?.manifest && previous.digest
        ? { manifest: previous.manifest, digest: previous.digest }
        : null;
    const answer = admitManifest(coordinate, before, candidate);
    if (answer === "replay") return answer;
    checkAlias(reservedAliases, manifests(), candidate.manifest);
    return answer;
  }

  function* manifests(): Generator<SignedManifest> {
    for (const { manifest } of bindings.values())
      if (manifest !== null) yield manifest;
  }

  function apply({ digest, keyId, manifest }: VerifiedManifest): void {
    const { binding, generation, removed } = manifest;
    const state = removed ? "withdrawn" : "live";
    set({
      ...{ binding, generation, state, manifest, digest, keyId },
      message: null,
    });
  }

  return {
    refresh,
    async take(candidate, carrier) {
      const answer = decide(candidate);
      const { binding, generation, removed } = candidate.manifest;
      if (answer === "replay" && !unrecorded.has(binding)) {
        // Somebody vouches for it again, whose key is pinned.
        if (bindings.get(binding)?.state === "untrusted") apply(candidate);
        return answer;
      }
      // Whatever the disk does, a withdrawal ends the module here.
      if (removed && answer === "accept") apply(candidate);
      if (records !== null && writes) {
        unrecorded.add(binding);
        const isNew = await records.write(binding, generation, carrier);
        unrecorded.delete(binding);
        if (!isNew) {
          // Somebody else was quicker: what he recorded is what counts.
          bindings.delete(binding);
          changes += 1;
          if (keysBefore !== undefined) await refresh(keysBefore);
          return decide(candidate);
        }
      }
      if (answer === "accept") apply(candidate);
      return answer;
    },
    known: (carrier) => carriers.get(hashOf(carrier)) ?? null,
    all: () => bindings.values(),
    changes: () => changes,
  };
}

/** Verified anew: other keys may be pinned than before. */
async function recorded(
  name: RecordName,
  records: Records,
  keys: Keys,
  carriers: Map<string, VerifiedManifest>,
): Promise<AppliedBinding> {
  const { binding, generation, file } = name;
  try {
    const carrier = await records.read(name);
    const { state, ...known } = judge(carrier, keys);
    const { digest, keyId, manifest } = known;
    if (keyId !== null)
      carriers.set(hashOf(carrier), { digest, keyId, manifest });
    if (manifest.binding !== binding || manifest.generation !== generation)
      throw new Error("it is of another binding or generation");
    return { binding, generation, state, ...known };
  } catch (thrown) {
    return {
      ...{ binding, generation, state: "unusable" },
      ...{ manifest: null, digest: null, keyId: null },
      message: `${file}: ${errorText(thrown)}`,
    };
  }
}

function judge(carrier: Uint8Array, keys: Keys) {
  const stateOf = ({ removed }: SignedManifest, otherwise: AppliedState) =>
    removed ? "withdrawn" : otherwise;
  try {
    const known = verifyCarrier(carrier, keys);
    return { ...known, state: stateOf(known.manifest, "live"), message: null };
  } catch (thrown) {
    const known = readVerified(carrier);
    return {
      ...known,
      state: stateOf(known.manifest, "untrusted"),
      keyId: null,
      message: errorText(thrown),
    };
  }
}

function hashOf(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("base64");
}
