/**
 * Signed module manifests: which modules may run here, because a signed document says so. What a module
 * requires is in another document, its own manifest: `src/admission/manifest/`.
 *
 * Owns: the document, its rules and its signature, what a host decides when one is delivered, and the
 * gate that holds modules to it.
 * Knows the disk in `records.ts`, `inbox.ts` and `keys-file.ts` only.
 */
export {
  type AppliedBinding,
  type AppliedState,
  createApplied,
  type Keys,
} from "./applied.js";
export { canonicalBytes, digestOf } from "./canonical.js";
export { signManifest, verifyCarrier } from "./carrier.js";
export { PresenceError } from "./error.js";
export { type Audit, createAuditLog, createGate } from "./gate.js";
export { openPresence, type Presence, type PresenceState } from "./host.js";
export { readKeysFile } from "./keys-file.js";
export { isSupported as isSupportedKey } from "./keys.js";
export type { SignedManifest } from "./manifest.js";
export { createPlaces, declaredPlaces, type Places } from "./places.js";
export { readFrontendFile, readSignedManifest } from "./read-manifest.js";
export { openRecords, recordsIn } from "./records.js";
