/** The markers that replace a redacted value, as plain text and for base64 fields. */
export const REDACTED_MARKER = "(left out)";
export const REDACTED_MARKER_BASE64 =
  Buffer.from(REDACTED_MARKER).toString("base64");

/** This annotation contains a copy of the whole object, so it is always redacted. */
export const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";
