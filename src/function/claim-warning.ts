import {
  type AdmittedInput,
  type CompositeResource,
  isTenantStep,
  responseRefusalCodes,
} from "../admission/index.js";
import type { Fatal } from "./response/fatal.js";

type Code = Fatal["code"];

/** Error codes for a missing or invalid `configFrom` value in the composite resource. */
const CONFIG_FAILURES: ReadonlySet<Code> = new Set([
  "config-unset",
  "config-invalid",
  "input-unreadable",
]);

const RESPONSE_REFUSALS: ReadonlySet<Code | null> = new Set(
  responseRefusalCodes,
);

/**
 * Error codes that choosing another module or module version can fix. Only the platform team can
 * fix other errors.
 */
const MODULE_FAILURES: ReadonlySet<Code> = new Set([
  // Module selection
  "from-unset",
  "from-invalid",
  "input-unreadable",
  "source-refused",
  "pull-refused",
  "spend-refused",
  "signature-unverifiable",
  "module-absent",
  "authority-refused",
  // Download
  "path-invalid",
  "path-outside-module-dir",
  "module-not-found",
  "module-not-regular",
  "module-too-large",
  "module-empty",
  "cache-full",
  "download-queue-full",
  "registry-unreachable",
  "tls-failed",
  "plain-http-refused",
  "redirect-refused",
  "registry-refused",
  "registry-auth-failed",
  "token-realm-refused",
  "pull-credential-invalid",
  "pull-credential-missing",
  "answer-too-large",
  "answer-invalid",
  "digest-mismatch",
  "expected-digest-mismatch",
  "artifact-invalid",
  "access-unproven",
  "signature-missing",
  "signature-invalid",
  // Module manifest
  "manifest-invalid",
  "abi-mismatch",
  "runtime-too-old",
  "config-invalid",
  "operator-policy-missing",
  "composition-refused",
  "operator-refused",
  "credential-missing",
  "credential-refused",
  // Run and response
  "module-invalid",
  "compile-failed",
  "tenant-throttled",
  "run-timeout",
  "run-memory",
  "run-denied",
  "run-trap",
  "run-error",
  "response-invalid",
  "response-too-large",
  "response-malformed",
  ...responseRefusalCodes,
]);

/**
 * Whether the author of the XR's claim can fix a failure. Crossplane does not copy fatal results to
 * a claim, so such a failure is also sent as a warning.
 * @param code null = the module returned its own fatal result
 */
export function isFixableByClaimAuthor(
  code: Code | null,
  input: AdmittedInput,
  xr: CompositeResource,
): boolean {
  const { configFrom, profile } = input;
  const isFixable =
    (isTenantStep(input) && (code === null || MODULE_FAILURES.has(code))) ||
    (profile !== undefined && RESPONSE_REFUSALS.has(code)) ||
    (configFrom !== null && code !== null && CONFIG_FAILURES.has(code));
  try {
    return isFixable && xr.claim.kind !== "";
  } catch {
    // Treat an unreadable `claimRef` as no claim.
    return false;
  }
}
