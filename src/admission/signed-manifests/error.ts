import { WasmFunctionError } from "../../common/errors.js";

/** Why a signed module manifest is refused; the specification's names. */
export type PresenceErrorCode =
  /** Another document, or a version of this one that is not read here. */
  | "schema"
  /** It breaks a rule. */
  | "invalid"
  /** There is no signature that a pinned key made over exactly these bytes. */
  | "unsigned"
  /** The signature is genuine, and the bytes are not the canonical ones. */
  | "not-canonical"
  /** The key may not speak for the domain, or the binding belongs to another one. */
  | "wrong-domain"
  /** It is for another host. */
  | "wrong-host"
  /** A later generation was applied. */
  | "stale-generation"
  /** The same generation was applied with other content. */
  | "rewritten-generation"
  /** The binding was withdrawn, for good. */
  | "withdrawn"
  /** The host's own record of the binding cannot be used. */
  | "applied-unusable"
  /** The alias is reserved, or another binding has it. */
  | "collision"
  /** The file of keys cannot be used: nothing is wrong with a manifest. */
  | "keys-invalid";

/** Thrown by everything in `src/admission/signed-manifests/`. */
export class PresenceError extends WasmFunctionError<PresenceErrorCode> {
  override readonly name = "PresenceError";
}

/** The most common kind. */
export function invalid(message: string): PresenceError {
  return new PresenceError("invalid", message);
}
