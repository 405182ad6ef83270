import { errnoOf } from "../common/errors.js";
import type { EgressOutcome, RequestFailure } from "../common/ports.js";

const UNTRUSTED_CA =
  /^(?:DEPTH_ZERO_|SELF_SIGNED_|UNABLE_TO_|CERT_UNTRUSTED$|CERT_SIGNATURE_FAILURE$)/u;

/**
 * An error message. A plain string must not quote the request or a redirect. A message that quotes
 * either needs a `summary` without the quoted text.
 */
export type FailureText =
  string | { readonly message: string; readonly summary: string };

/** A failed egress request. The module sees the message, so it never contains an IP address. */
export class EgressFailure extends Error {
  readonly outcome: Exclude<EgressOutcome, "ok">;
  /** The message without any text that the module or a server chose. */
  readonly summary: string;
  timeout: RequestFailure["timeout"];
  /** Whether the request could have succeeded in a pod. */
  isDenial: boolean;

  constructor(
    outcome: Exclude<EgressOutcome, "ok">,
    text: FailureText,
    cause?: unknown,
  ) {
    const { message, summary } = expand(text);
    super(message, { cause });
    this.outcome = outcome;
    this.summary = summary;
    this.isDenial = outcome !== "error" || isUntrustedCa(cause);
  }
}

/** A failure while following a redirect. */
export class RedirectFailure extends EgressFailure {
  constructor({
    cause,
    isDenial,
    message,
    outcome,
    summary,
    timeout,
  }: EgressFailure) {
    super(
      outcome,
      { message: `redirected: ${message}`, summary: `redirected: ${summary}` },
      cause,
    );
    this.timeout = timeout;
    this.isDenial = isDenial;
  }
}

export function refused(text: FailureText): EgressFailure {
  return new EgressFailure("refused", text);
}

export function overBudget(message: string): EgressFailure {
  return new EgressFailure("budget", message);
}

/** Marks a refusal or timeout that a pod's HTTP client has too, so that a function may catch it. */
export function asInPod(failure: EgressFailure): EgressFailure {
  failure.isDenial = false;
  return failure;
}

/** Marks a connection error that the runtime causes. */
export function asDenial(failure: EgressFailure): EgressFailure {
  failure.isDenial = true;
  return failure;
}

/** A pod's image or volumes may have the CA. */
export function isUntrustedCa(cause: unknown): boolean {
  return UNTRUSTED_CA.test(errnoOf(cause));
}

/** Builds the failure for an expired wasi:http timeout that the module set. */
export function timedOut(
  phase: "between-bytes" | "connect" | "first-byte",
): EgressFailure {
  const failure = overBudget(`the module's ${phase} timeout expired`);
  failure.timeout = phase === "connect" ? "connect" : "read";
  return asInPod(failure);
}

export function outOfMemory(): EgressFailure {
  return overBudget("the run is out of memory");
}

/**
 * Returns `thrown` if it is an EgressFailure. Otherwise builds one from `text` and the error code
 * only, because error messages can contain addresses and data from the server.
 */
export function failureOf(
  thrown: unknown,
  text: FailureText,
  hasCustomCa = false,
): EgressFailure {
  if (thrown instanceof EgressFailure) return thrown;
  const code = errnoOf(thrown);
  const hint = certificateHint(code, hasCustomCa);
  const suffix = code === "unknown error" ? "" : ` (${code})${hint}`;
  const { message, summary } = expand(text);
  return new EgressFailure(
    "error",
    { message: `${message}${suffix}`, summary: `${summary}${suffix}` },
    thrown,
  );
}

function certificateHint(code: string, hasCustomCa: boolean): string {
  if (!UNTRUSTED_CA.test(code)) return "";
  return hasCustomCa
    ? ": the certificate chain does not lead to a CA in --egress-ca"
    : ": the certificate's CA is not trusted; the operator can add it with --egress-ca";
}

function expand(text: FailureText): Exclude<FailureText, string> {
  return typeof text === "string" ? { message: text, summary: text } : text;
}
