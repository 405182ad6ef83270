import { WasmFunctionError } from "../common/errors.js";

/** The reason for a refusal. `docs/errors.md` explains how to fix each one. */
export type AdmissionErrorCode =
  /** The Input has the wrong apiVersion or kind. */
  | "input-version"
  /** A field is missing, of the wrong type, or its value does not parse. */
  | "input-invalid"
  /** The Input has an unknown field. */
  | "field-unknown"
  /** The Input uses a field that has been removed; the message names its replacement. */
  | "field-removed"
  /** A limit in the Input exceeds the operator's ceiling. */
  | "limit-exceeded"
  /** The operator's flags do not allow this kind of source. */
  | "source-refused"
  /** The XR has not set the field that `module.from` names. */
  | "from-unset"
  /** The `module.from` field does not hold a valid source of the Input's `module.type`. */
  | "from-invalid"
  /**
   * The XR chooses an OCI or HTTP source, and the Input has no compositionPolicy to restrict it.
   */
  | "policy-missing"
  /** The compositionPolicy does not compile. */
  | "policy-invalid"
  /** The operator policy cannot be read or does not compile; the program does not start. */
  | "operator-policy-invalid"
  /** The policy engine failed to start or to decide, or the request ended while waiting for it. */
  | "policy-unavailable"
  /** The compositionPolicy does not permit the location the XR chose. */
  | "pull-refused"
  /** The compositionPolicy does not permit the pull credential that the XR chose. */
  | "spend-refused"
  /** The operator requires a signature that the module cannot have or the runtime cannot verify. */
  | "signature-unverifiable"
  /** No signed manifest declares the module on this host. */
  | "module-absent"
  /** Several signed manifests declare the module. */
  | "module-ambiguous"
  /** The module requires a capability that its signed manifest does not list. */
  | "authority-refused"
  /** The module's manifest cannot be read. */
  | "manifest-invalid"
  /** The ABI version in the module manifest differs from that of the module binary. */
  | "abi-mismatch"
  /** The module needs a newer runtime. */
  | "runtime-too-old"
  /** The XR has not set the field that `configFrom` names. */
  | "config-unset"
  /**
   * The `configFrom` field is not an object, or the config does not match the manifest's schema.
   */
  | "config-invalid"
  /** The module requires a capability, and the runtime has no --sandbox-policy-file. */
  | "operator-policy-missing"
  /** The compositionPolicy does not permit a capability that the module requires. */
  | "composition-refused"
  /** The operator policy does not permit a capability that the module requires. */
  | "operator-refused"
  /** A policy does not permit a change that the module's response makes to the desired state. */
  | "compose-refused"
  /** A policy does not permit a resource selector in the module's response. */
  | "require-refused"
  /** A policy does not permit a status condition that the module's response sets. */
  | "condition-refused"
  /** A policy does not permit a change that the module's response makes to the pipeline context. */
  | "context-refused"
  /** The module's response breaks a fixed rule or a limit of the restricted profile. */
  | "profile-refused"
  /** The module requires a credential, or a credential key, that the step does not have. */
  | "credential-missing"
  /** The step pins its module, and has a credential that the module would not receive. */
  | "credential-withheld"
  /** The module requires its own pull credential. */
  | "credential-refused"
  /**
   * A credential value is not a valid environment variable: it is not UTF-8 or contains NUL. Or the
   * step's `env` sets the same variable.
   */
  | "env-invalid";

/** Thrown by everything in `src/admission/`. */
export class AdmissionError extends WasmFunctionError<AdmissionErrorCode> {
  override readonly name = "AdmissionError";
  /**
   * The path of the invalid or missing Input field. The last segment is arbitrary user input and
   * may be a secret. Null = the error does not concern an Input field.
   */
  readonly field: readonly string[] | null;
  /** The valid name closest to an unknown field's name; null = no close match. */
  readonly suggestion: string | null;

  constructor(
    code: AdmissionErrorCode,
    message: string,
    options: {
      cause?: unknown;
      detail?: string;
      field?: readonly string[];
      suggestion?: string | undefined;
    } = {},
  ) {
    super(code, message, options);
    this.field = options.field ?? null;
    this.suggestion = options.suggestion ?? null;
  }
}

/** The step lacks a whole credential. A missing key has the same code, but needs another fix. */
export class UndeclaredCredentialError extends AdmissionError {
  constructor(message: string) {
    super("credential-missing", message);
  }
}
