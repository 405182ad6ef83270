/**
 * Signed module manifests: signed documents that authorize modules to run on a host. A module's
 * requirements are in a different document, its module manifest (`src/admission/manifest/`).
 *
 * This folder owns the document format, its signature, the rules for applying a delivered manifest,
 * and the gate that checks modules against the applied ones. Only `records.ts`, `inbox.ts` and
 * `keys-file.ts` access the disk.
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
export {
  createModuleLocations,
  declaredLocations,
  type ModuleLocations,
} from "./locations.js";
export { readFrontendFile, readSignedManifest } from "./read-manifest.js";
export { openRecords, recordsIn } from "./records.js";
