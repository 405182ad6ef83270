import { WasmFunctionError } from "../common/errors.js";

/**
 * Why an Input was refused. `docs/errors.md` says what to do about each.
 */
export type AdmissionErrorCode =
  /** Not an Input of this function: another apiVersion or kind. */
  | "input-version"
  /** A field is missing, of the wrong type, or its value does not parse. */
  | "input-invalid"
  /** A field this function does not know. */
  | "field-unknown"
  /** A field that earlier versions had; the message names its replacement. */
  | "field-removed"
  /** A limit above the ceiling the operator set. */
  | "limit-exceeded"
  /** The operator's flags do not allow this kind of source. */
  | "source-refused"
  /** The XR has not set the field that `module.from` names. */
  | "from-unset"
  /** What is in that field is no source of the Input's `module.type`. */
  | "from-invalid"
  /** The XR chooses an OCI or HTTP source, and the Input has no compositionPolicy to fence it. */
  | "policy-missing"
  /** The compositionPolicy does not compile. */
  | "policy-invalid"
  /** The operator policy cannot be read or does not compile; the program does not start. */
  | "operator-policy-invalid"
  /** The policy engine cannot be started, came to no decision, or the request ended while it waited. */
  | "policy-unavailable"
  /** The compositionPolicy does not permit the location the XR chose. */
  | "pull-refused"
  /** The compositionPolicy does not permit the credential the XR chose to pull with. */
  | "spend-refused"
  /** The operator demands a signature that the module cannot have, or that the runtime cannot verify. */
  | "signature-unverifiable"
  /** No signed module manifest declares the module on this host. */
  | "module-absent"
  /** More than one declares it. */
  | "module-ambiguous"
  /** The module's signed manifest does not ask for what the module requires. */
  | "authority-refused"
  /** The module's manifest cannot be read. */
  | "manifest-invalid"
  /** The manifest declares another ABI than the module has. */
  | "abi-mismatch"
  /** The module needs a newer runtime. */
  | "runtime-too-old"
  /** The XR has not set the field that `configFrom` names. */
  | "config-unset"
  /** What is in that field is no object, or a config does not match the manifest's schema. */
  | "config-invalid"
  /** The module requires something, and the runtime has no --sandbox-policy-file. */
  | "operator-policy-missing"
  /** The compositionPolicy does not permit what the module requires. */
  | "composition-refused"
  /** The operator policy does not permit what the module requires. */
  | "operator-refused"
  /** A policy does not permit a change that the module's answer makes to the desired state. */
  | "compose-refused"
  /** A policy does not permit what the module's answer asks Crossplane for. */
  | "require-refused"
  /** A policy does not permit a status condition that the module's response sets. */
  | "condition-refused"
  /** A policy does not permit a change that the module's response makes to the pipeline context. */
  | "context-refused"
  /** The module's response breaks a fixed rule or a limit of the restricted profile. */
  | "profile-refused"
  /** The module requires a credential that the step does not have, or a key that it does not have. */
  | "credential-missing"
  /** The module requires the credential it is pulled with. */
  | "credential-refused"
  /** A credential's key cannot be a variable: no text, or a NUL in it. */
  | "env-invalid";

/** Thrown by everything in `src/admission/`. */
export class AdmissionError extends WasmFunctionError<AdmissionErrorCode> {
  override readonly name = "AdmissionError";
  /**
   * The names that lead from the Input to the field that is wrong or missing; the last one may be any
   * text, and a secret. Null = it is about no field of the Input.
   */
  readonly field: readonly string[] | null;
  /** What a field with an unknown name is probably called; null = nobody knows. */
  readonly meant: string | null;

  constructor(
    code: AdmissionErrorCode,
    message: string,
    options: {
      cause?: unknown;
      detail?: string;
      field?: readonly string[];
      meant?: string | undefined;
    } = {},
  ) {
    super(code, message, options);
    this.field = options.field ?? null;
    this.meant = options.meant ?? null;
  }
}
