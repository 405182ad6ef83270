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

/** Pinned keys, by ID. */
export type Keys = ReadonlyMap<string, PinnedKey>;

/** The state of one binding (a named module instance) on this host. */
export interface AppliedBinding {
  readonly binding: string;
  readonly generation: bigint;
  /**
   * `live`; `withdrawn`, which is permanent; `untrusted` if its signature no longer verifies with a
   * pinned key; or `unusable` if its record is not a valid manifest for this binding.
   */
  readonly state: AppliedState;
  /** Null when the state is `unusable`. */
  readonly manifest: SignedManifest | null;
  readonly digest: Digest | null;
  /** Null unless a pinned key verified the signature. */
  readonly keyId: string | null;
  /** The reason why the binding is neither live nor withdrawn. */
  readonly message: string | null;
}

export type AppliedState = "live" | "unusable" | "untrusted" | "withdrawn";

/** The signed manifests that one host has applied. */
export interface Applied {
  /**
   * Loads the records that other processes wrote. Verifies all records again if the keys changed.
   */
  refresh(keys: Keys): Promise<void>;
  /**
   * Applies a delivered manifest and records it on disk.
   * @param carrier the signed file (document and DSSE envelope) from which `candidate` was verified
   * @throws PresenceError if the manifest is refused; Error if it cannot be recorded, in which case
   * only a withdrawal takes effect, and only in this process
   */
  apply(
    candidate: VerifiedManifest,
    carrier: Uint8Array,
  ): Promise<"accept" | "replay">;
  /**
   * Returns the cached verification result if the signed file is identical to a record signed by a
   * pinned key; otherwise null.
   */
  cachedVerification(carrier: Uint8Array): VerifiedManifest | null;
  all(): Iterable<AppliedBinding>;
  /**
   * A counter that increases when a binding changes or is removed. Previously refused manifests may
   * then be acceptable.
   */
  changes(): number;
}

export interface AppliedOptions {
  readonly coordinate: string;
  readonly reservedAliases: readonly string[];
  /** The on-disk records; null = behave as a new host without persistent state. */
  readonly records: Records | null;
  /** Whether accepted manifests are recorded on disk; otherwise they are kept in memory only. */
  readonly writes: boolean;
}

/** Starts with no bindings; `refresh` loads the records. */
export function createApplied(options: AppliedOptions): Applied {
  const { coordinate, records, reservedAliases, writes } = options;
  const bindings = new Map<string, AppliedBinding>();
  /**
   * The verified manifests of live and withdrawn bindings, keyed by the hash of their signed file.
   */
  const carriers = new Map<string, VerifiedManifest>();
  /** Bindings whose most recently delivered manifest could not be written to disk. */
  const unrecorded = new Set<string>();
  let keysBefore: Keys | undefined;
  let changes = 0;

  function set(binding: AppliedBinding): void {
    bindings.set(binding.binding, binding);
    changes += 1;
  }

  async function refresh(keys: Keys): Promise<void> {
    const keysChanged = keys !== keysBefore;
    keysBefore = keys;
    if (keysChanged) carriers.clear();
    if (records === null) return;
    const changed = [...(await records.list()).values()].filter((name) => {
      const known = bindings.get(name.binding);
      // A generation that exists only in memory has no record to reload.
      const isSame = name.generation === known?.generation;
      const isUnusable = known?.state === "unusable";
      return (
        name.generation > (known?.generation ?? 0n) ||
        (isSame && (keysChanged || isUnusable))
      );
    });
    const read = changed.map((name) =>
      loadRecord(name, records, keys, carriers),
    );
    for (const binding of await Promise.all(read)) set(binding);
  }

  function previousOf(binding: string): AppliedBinding | null {
    const previous = bindings.get(binding) ?? null;
    if (previous?.state !== "unusable") return previous;
    throw new PresenceError(
      "applied-unusable",
      `this host's record for ${quoted(binding)} cannot be used: ${String(previous.message)}`,
    );
  }

  function decide(candidate: VerifiedManifest): "accept" | "replay" {
    const previous = previousOf(candidate.manifest.binding);
    const before =
      previous?.manifest && previous.digest
        ? { manifest: previous.manifest, digest: previous.digest }
        : null;
    const outcome = admitManifest(coordinate, before, candidate);
    if (outcome === "replay") return outcome;
    checkAlias(reservedAliases, manifests(), candidate.manifest);
    return outcome;
  }

  function* manifests(): Generator<SignedManifest> {
    for (const { manifest } of bindings.values())
      if (manifest !== null) yield manifest;
  }

  function apply({ digest, keyId, manifest }: VerifiedManifest): void {
    const { binding, generation, removed } = manifest;
    const state = removed ? "withdrawn" : "live";
    set({
      binding,
      generation,
      state,
      manifest,
      digest,
      keyId,
      message: null,
    });
  }

  return {
    refresh,
    async apply(candidate, carrier) {
      const outcome = decide(candidate);
      const { binding, generation, removed } = candidate.manifest;
      if (outcome === "replay" && !unrecorded.has(binding)) {
        // The same manifest is now signed by a pinned key, so it is trusted again.
        if (bindings.get(binding)?.state === "untrusted") apply(candidate);
        return outcome;
      }
      // A withdrawal takes effect immediately, even if the write below fails.
      if (removed && outcome === "accept") apply(candidate);
      if (records !== null && writes) {
        unrecorded.add(binding);
        const isNew = await records.write(binding, generation, carrier);
        unrecorded.delete(binding);
        if (!isNew) {
          // Another process recorded this generation first, and its record takes precedence.
          bindings.delete(binding);
          changes += 1;
          if (keysBefore !== undefined) await refresh(keysBefore);
          return decide(candidate);
        }
      }
      if (outcome === "accept") apply(candidate);
      return outcome;
    },
    cachedVerification: (carrier) => carriers.get(hashOf(carrier)) ?? null,
    all: () => bindings.values(),
    changes: () => changes,
  };
}

/** Loads a record and verifies it again, because the pinned keys may have changed. */
async function loadRecord(
  name: RecordName,
  records: Records,
  keys: Keys,
  carriers: Map<string, VerifiedManifest>,
): Promise<AppliedBinding> {
  const { binding, generation, file } = name;
  try {
    const carrier = await records.read(name);
    const { state, ...known } = verifyRecord(carrier, keys);
    const { digest, keyId, manifest } = known;
    if (keyId !== null)
      carriers.set(hashOf(carrier), { digest, keyId, manifest });
    if (manifest.binding !== binding || manifest.generation !== generation)
      throw new Error("it belongs to another binding or generation");
    return { binding, generation, state, ...known };
  } catch (thrown) {
    return {
      binding,
      generation,
      state: "unusable",
      manifest: null,
      digest: null,
      keyId: null,
      message: `${file}: ${errorText(thrown)}`,
    };
  }
}

function verifyRecord(carrier: Uint8Array, keys: Keys) {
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
