import { WasmFunctionError } from "../../common/errors.js";

/** The reason why a signed module manifest is refused. The specification defines these names. */
export type PresenceErrorCode =
  /** The document has a different schema, or an unsupported version of this one. */
  | "schema"
  /** The document breaks a validation rule. */
  | "invalid"
  /** No pinned key signed exactly these bytes. */
  | "unsigned"
  /** The signature is valid, but the signed bytes are not in canonical form. */
  | "not-canonical"
  /** The key is not authorized for the domain, or the binding belongs to another domain. */
  | "wrong-domain"
  /** The manifest is addressed to another host. */
  | "wrong-host"
  /** A later generation of this binding was already applied. */
  | "stale-generation"
  /** The same generation was applied with different content. */
  | "rewritten-generation"
  /** The binding was permanently withdrawn. */
  | "withdrawn"
  /** The host's on-disk record of the binding cannot be used. */
  | "applied-unusable"
  /** The alias is reserved, or another binding uses it. */
  | "collision"
  /** The keys file is invalid; the manifest itself is not at fault. */
  | "keys-invalid";

/** Thrown by everything in `src/admission/signed-manifests/`. */
export class PresenceError extends WasmFunctionError<PresenceErrorCode> {
  override readonly name = "PresenceError";
}

export function invalid(message: string): PresenceError {
  return new PresenceError("invalid", message);
}
