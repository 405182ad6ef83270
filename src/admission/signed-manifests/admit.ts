import { quoted } from "../../common/errors.js";
import type { Digest } from "../../common/ports.js";
import { PresenceError } from "./error.js";
import type { SignedManifest } from "./manifest.js";

/** A signed manifest that was applied or is about to be. */
export interface Candidate {
  readonly manifest: SignedManifest;
  readonly digest: Digest;
}

/**
 * Decides whether this host may apply a signed manifest. Returns `accept` if it is new, and
 * `replay` if it is already applied.
 * @param previous the last applied manifest with the same `binding` field; null if there is none
 * @throws PresenceError wrong-host, applied-unusable, wrong-domain, stale-generation, withdrawn,
 * rewritten-generation
 */
export function admitManifest(
  coordinate: string,
  previous: Candidate | null,
  candidate: Candidate,
): "accept" | "replay" {
  const { binding, generation, host } = candidate.manifest;
  refuseOtherHost(coordinate, host.coordinate, "host.coordinate");
  if (previous === null) return "accept";
  const applied = previous.manifest;
  if (applied.binding !== binding) {
    throw new PresenceError(
      "applied-unusable",
      `this host's record for ${quoted(binding)} belongs to ${quoted(applied.binding)}`,
    );
  }
  refuseOtherHost(
    coordinate,
    applied.host.coordinate,
    "the manifest applied before",
  );
  if (applied.host.domain !== host.domain) {
    throw new PresenceError(
      "wrong-domain",
      `host.domain: the binding belongs to ${quoted(applied.host.domain)}, got ${quoted(host.domain)}`,
    );
  }
  if (generation < applied.generation) {
    throw new PresenceError(
      "stale-generation",
      `generation ${String(generation)}: this host has ${String(applied.generation)} already`,
    );
  }
  if (generation > applied.generation) {
    if (!applied.removed) return "accept";
    throw new PresenceError(
      "withdrawn",
      `the binding was withdrawn with generation ${String(applied.generation)} and cannot be reused: use another one`,
    );
  }
  if (candidate.digest === previous.digest) return "replay";
  throw new PresenceError(
    "rewritten-generation",
    `generation ${String(generation)} was applied with other content: raise it`,
  );
}

/**
 * Refuses an alias that is reserved or that another binding uses.
 * @param reserved namespaces in which no manifest may have an alias
 * @param applied all manifests applied on this host
 * @throws PresenceError collision
 */
export function checkAlias(
  reserved: readonly string[],
  applied: Iterable<SignedManifest>,
  candidate: SignedManifest,
): void {
  if (candidate.removed) return;
  const { alias, binding, host } = candidate;
  for (const namespace of reserved) {
    const isInside = ["/", ".", ":"].some((separator) =>
      alias.startsWith(`${namespace}${separator}`),
    );
    if (alias === namespace || isInside) {
      throw new PresenceError(
        "collision",
        `alias ${quoted(alias)} of ${binding} is in the reserved namespace ${quoted(namespace)}`,
      );
    }
  }
  for (const other of applied) {
    if (other.removed || other.binding === binding) continue;
    if (other.alias !== alias || other.host.coordinate !== host.coordinate)
      continue;
    throw new PresenceError(
      "collision",
      `alias ${quoted(alias)} of ${binding} is already used by ${other.binding}`,
    );
  }
}

function refuseOtherHost(
  coordinate: string,
  found: string,
  where: string,
): void {
  if (found === coordinate) return;
  throw new PresenceError(
    "wrong-host",
    `${where}: this host is ${quoted(coordinate)}, got ${quoted(found)}`,
  );
}
