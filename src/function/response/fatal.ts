import {
  AdmissionError,
  type AdmissionErrorCode,
} from "../../admission/index.js";
import { type EngineErrorCode, EngineError } from "../../engine/index.js";
import { WasmFunctionError } from "../../common/errors.js";
import type { LoaderErrorCode } from "../../loader/index.js";
import type { RequestOutcome } from "../../common/ports.js";
import type { FunctionErrorCode } from "../error.js";

type ErrorCode =
  AdmissionErrorCode | EngineErrorCode | FunctionErrorCode | LoaderErrorCode;

/** A failed request, as it is reported to the caller. */
export interface Fatal {
  readonly code: ErrorCode | "internal";
  readonly message: string;
  /**
   * A permanent failure may be replayed from Crossplane's response cache for `--ttl`; a transient
   * one must not be.
   */
  readonly permanence: "permanent" | "transient";
  /** The request's outcome in metrics. */
  readonly outcome: Extract<RequestOutcome, "refused" | "error">;
}

/** Converts any thrown value to the fatal result for the caller. Never throws. */
export function fatalFrom(thrown: unknown): Fatal {
  if (isKnown(thrown)) {
    const { code, message } = thrown;
    const isRefusal =
      thrown instanceof AdmissionError
        ? code !== "policy-unavailable"
        : code === "input-missing" || code === "input-unreadable";
    const outcome = isRefusal ? "refused" : "error";
    return { code, message, permanence: permanenceByCode[code], outcome };
  }
  // A runtime bug. Its details belong in the operator's log, not in a result that XR authors can
  // read.
  const message = "internal error of the function runtime: see its log";
  return {
    code: "internal",
    message,
    permanence: "transient",
    outcome: "error",
  };
}

/**
 * A failure is permanent if it depends only on the request, the operator's flags and policy, and
 * the module's bytes, so that a retry fails the same way. A guest has a clock and may depend on
 * external services, so its failures are transient. So are failures that depend on load or on
 * files.
 */
const permanenceByCode = {
  "input-version": "permanent",
  "input-invalid": "permanent",
  "field-unknown": "permanent",
  "field-removed": "permanent",
  "limit-exceeded": "permanent",
  "source-refused": "permanent",
  "from-unset": "permanent",
  "from-invalid": "permanent",
  "policy-missing": "permanent",
  "policy-invalid": "permanent",
  "operator-policy-invalid": "transient",
  "policy-unavailable": "transient",
  "pull-refused": "permanent",
  "spend-refused": "permanent",
  "signature-unverifiable": "permanent",
  // Transient, because a signed manifest may be delivered at any time.
  "module-absent": "transient",
  "module-ambiguous": "transient",
  "authority-refused": "transient",
  "manifest-invalid": "transient",
  "abi-mismatch": "permanent",
  "runtime-too-old": "permanent",
  "config-unset": "permanent",
  "config-invalid": "permanent",
  "operator-policy-missing": "permanent",
  "composition-refused": "permanent",
  "operator-refused": "permanent",
  // Transient, because the module may return a different response on the next run.
  "compose-refused": "transient",
  "require-refused": "transient",
  "condition-refused": "transient",
  "context-refused": "transient",
  "profile-refused": "transient",
  "credential-missing": "permanent",
  // Transient, because a signed manifest that permits the credential may be delivered at any time.
  "credential-withheld": "transient",
  "credential-refused": "permanent",
  "env-invalid": "permanent",

  "module-dir-unset": "permanent",
  "module-dir-unreadable": "transient",
  "path-invalid": "permanent",
  "path-outside-module-dir": "transient",
  "module-not-found": "transient",
  "module-not-regular": "transient",
  "module-too-large": "transient",
  "module-empty": "transient",
  "module-unreadable": "transient",
  "module-changed": "transient",
  "resolve-cancelled": "transient",
  "still-resolving": "transient",
  "registry-unreachable": "transient",
  "tls-failed": "transient",
  "plain-http-refused": "transient",
  "redirect-refused": "transient",
  "registry-refused": "transient",
  "registry-auth-failed": "transient",
  "token-realm-refused": "transient",
  "pull-credential-invalid": "transient",
  "pull-credential-missing": "transient",
  "answer-too-large": "transient",
  "answer-invalid": "transient",
  "digest-mismatch": "transient",
  "expected-digest-mismatch": "transient",
  "artifact-invalid": "transient",
  "access-unproven": "transient",
  // Transient, because the module may be signed at any time.
  "signature-missing": "transient",
  "signature-invalid": "transient",
  "signature-unchecked": "transient",
  "signature-trust-invalid": "transient",
  "cache-unwritable": "transient",
  "cache-full": "transient",
  "download-queue-full": "transient",

  "module-invalid": "permanent",
  "compile-failed": "transient",
  "still-compiling": "transient",
  "load-failed": "transient",
  "slot-wait": "transient",
  "run-timeout": "transient",
  "run-deadline": "transient",
  "run-cancelled": "transient",
  "run-memory": "transient",
  "run-denied": "transient",
  "run-trap": "transient",
  "run-error": "transient",
  "response-invalid": "transient",
  "engine-fault": "transient",

  "wire-malformed": "permanent",
  "input-missing": "permanent",
  "input-unreadable": "permanent",
  "response-too-large": "transient",
  "response-malformed": "transient",
  "tenant-throttled": "transient",
  "start-refused": "permanent",
} as const satisfies Record<ErrorCode, Fatal["permanence"]>;

function isKnown(thrown: unknown): thrown is WasmFunctionError<ErrorCode> {
  return (
    thrown instanceof WasmFunctionError &&
    Object.hasOwn(permanenceByCode, String(thrown.code))
  );
}

/**
 * Prefixes an EngineError's message with the module, unless it already names it. Returns other
 * errors unchanged.
 */
export function withModuleName(
  thrown: unknown,
  moduleDescription: string,
): unknown {
  if (!(thrown instanceof EngineError)) return thrown;
  if (thrown.message.includes(moduleDescription)) return thrown;
  const { code, detail } = thrown;
  const message = `module ${moduleDescription}: ${thrown.message}`;
  return new EngineError(code, message, {
    cause: thrown,
    ...(detail === undefined ? {} : { detail }),
  });
}
