import { ANONYMOUS } from "../../cache/access-checks.js";
import type { Credential } from "./credential.js";
import { partsDigest } from "../images/parts-digest.js";

/**
 * An in-memory map key for a credential: `anonymous`, or its SHA-256 in hex. Never persist it,
 * because a weak password could be brute-forced from it.
 */
export function identityOf(credential: Credential | null): string {
  if (credential === null) return ANONYMOUS;
  const cached = identities.get(credential);
  if (cached !== undefined) return cached;
  const identity = partsDigest(partsOf(credential));
  identities.set(credential, identity);
  return identity;
}

/**
 * The identity under which access to cached content is recorded. For a credential helper, that is
 * the helper itself, because it issues a new token to each pod and every few minutes.
 */
export function accessIdentityOf(credential: Credential | null): string {
  return credential?.helper === undefined
    ? identityOf(credential)
    : `helper:${credential.helper}`;
}

/** Memoized, because every request needs the identity of an already parsed credential. */
const identities = new WeakMap<Credential, string>();

function partsOf(credential: Credential): string[] {
  switch (credential.kind) {
    case "basic":
      return [credential.kind, credential.username, credential.password];
    case "identity-token":
    case "registry-token":
      return [credential.kind, credential.token];
  }
}
