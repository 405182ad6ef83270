import {
  LoaderError,
  type LoaderErrorCode,
  refuse,
  withDetail,
} from "../error.js";

/** The part of the response that an exchange is waiting for. */
export type Phase = "headers" | "body";

interface Explanation {
  readonly code: LoaderErrorCode;
  readonly reason: string;
  /**
   * Whether the underlying error code depends on timing, and so belongs in the error's detail
   * instead of its message.
   */
  readonly nameVaries?: boolean;
}

const DNS_ERRORS = /^(?:ENOTFOUND|EAI_[A-Z]+)$/u;
/** Matches errno names. Unlike OpenSSL and Node error codes, they contain no underscore. */
const SYSTEM_ERROR = /^E[A-Z0-9]+$/u;
const LOCAL_ERRORS = ["EMFILE", "ENFILE", "EADDRNOTAVAIL", "ENOBUFS", "ENOMEM"];
const UNTRUSTED_ERRORS =
  /^(?:DEPTH_ZERO_|SELF_SIGNED_|UNABLE_TO_|CERT_UNTRUSTED$|CERT_SIGNATURE_FAILURE$)/u;
const VALIDITY_ERRORS = /^CERT_(?:HAS_EXPIRED|NOT_YET_VALID)$/u;
const CERTIFICATE_ERRORS =
  /^(?:CERT_|CRL_|ERROR_IN_|INVALID_CA$|INVALID_PURPOSE$|PATH_LENGTH_EXCEEDED$|UNSPECIFIED$)/u;
/** The server closed the connection before a `Connection: close` response was complete. */
const INVALID_EOF = "invalid end";
const HOST_ERRORS = /^(?:ERR_TLS_CERT_ALTNAME_|HOSTNAME_MISMATCH$)/u;
/** A system call reports an OpenSSL failure as EPROTO. */
const TLS_ERRORS = /^(?:ERR_TLS_|ERR_SSL_|ERR_OSSL_|EPROTO$)/u;
/** The errors that OpenSSL reports when the server responds in plain HTTP. */
const PLAIN_HTTP_ERRORS =
  /^ERR_SSL_(?:WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|HTTP_REQUEST)$/u;
const PLAIN_HTTP_HINT =
  ": if it serves plain HTTP, add it to --insecure-registry";

/**
 * Converts a network error to a LoaderError; a LoaderError is returned unchanged. The message
 * contains only the error's code, because error texts can quote data from the server or a man in
 * the middle.
 *
 * Only known network failures become registry-unreachable, because that code allows the use of
 * stale cached data.
 * @param hasCustomCa whether `--registry-ca` is set for the host
 */
export function toLoaderError(
  error: unknown,
  host: string,
  phase: Phase,
  hasCustomCa = false,
): LoaderError {
  if (error instanceof LoaderError) return error;
  const name = nameOf(error);
  const {
    code,
    reason,
    nameVaries = false,
  } = explain(name, phase, hasCustomCa);
  if (nameVaries)
    return withDetail(refuse(code, `${host}: ${reason}`, error), name);
  const hint = isPlainHttpResponse(error, name) ? PLAIN_HTTP_HINT : "";
  return refuse(code, `${host}: ${reason} (${name})${hint}`, error);
}

/** Some Node versions report OpenSSL's reason only in the message. */
function isPlainHttpResponse(error: unknown, name: string): boolean {
  return (
    PLAIN_HTTP_ERRORS.test(name) ||
    (name === "EPROTO" &&
      error instanceof Error &&
      /wrong version number|packet length too long/u.test(error.message))
  );
}

function explain(
  code: string,
  phase: Phase,
  hasCustomCa: boolean,
): Explanation {
  if (HOST_ERRORS.test(code))
    return tlsFailed("the TLS certificate is for another host");
  if (UNTRUSTED_ERRORS.test(code)) {
    return tlsFailed(
      hasCustomCa
        ? "the TLS certificate does not verify, its chain does not lead to a CA in --registry-ca for this host"
        : "the TLS certificate does not verify, --registry-ca names a CA to trust for this host",
    );
  }
  if (VALIDITY_ERRORS.test(code))
    return tlsFailed(
      "the TLS certificate or one of its CAs is expired or not yet valid",
    );
  if (CERTIFICATE_ERRORS.test(code))
    return tlsFailed("the TLS certificate chain is invalid");
  if (TLS_ERRORS.test(code)) return tlsFailed("TLS failed");
  // A local resource limit is not a server outage.
  if (LOCAL_ERRORS.includes(code))
    return {
      code: "cache-unwritable",
      reason: "out of file descriptors",
    };
  if (DNS_ERRORS.test(code)) {
    return unreachable(
      code === "ENOTFOUND" ? "no such host" : "the name does not resolve",
    );
  }
  switch (code) {
    case "ECONNREFUSED":
      return unreachable("connection refused");
    case "UND_ERR_CONNECT_TIMEOUT":
      return unreachable("no connection in time");
    case "UND_ERR_HEADERS_TIMEOUT":
      return unreachable("connected, but no response in time");
    case "UND_ERR_BODY_TIMEOUT":
      return unreachable("the response stalled");
    case "UND_ERR_SOCKET":
    case "UND_ERR_PRX_CONN":
    case "ECONNRESET":
    case "EPIPE":
      return closedEarly(phase);
    case "UND_ERR_DESTROYED":
    case "UND_ERR_CLOSED":
      return { code: "resolve-cancelled", reason: "the client was closed" };
    case "UND_ERR_RES_CONTENT_LENGTH_MISMATCH":
    case INVALID_EOF:
      // In the header phase, this error can only mean contradictory length headers.
      if (phase === "body") return closedEarly(phase);
      break;
    default:
      if (SYSTEM_ERROR.test(code)) return unreachable("connection failed");
  }
  return { code: "answer-invalid", reason: "the response is not valid HTTP" };
}

function unreachable(reason: string): Explanation {
  return { code: "registry-unreachable", reason };
}

/** A closed connection surfaces as a reset, a broken pipe or an early EOF, depending on timing. */
function closedEarly(phase: Phase): Explanation {
  const reason =
    phase === "headers"
      ? "the connection was closed before a response arrived"
      : "the response ended early";
  return { code: "registry-unreachable", reason, nameVaries: true };
}

function tlsFailed(reason: string): Explanation {
  return { code: "tls-failed", reason };
}

/** Returns the error's code, or a substitute if it has none. */
function nameOf(error: unknown): string {
  if (!(error instanceof Error)) return "unknown error";
  // Undici sets no specific code for these parser errors, so match their messages.
  if (error.message.endsWith("(Invalid EOF state)")) return INVALID_EOF;
  if (/^bad (?:upgrade|response)$/u.test(error.message)) return error.message;
  return "code" in error && typeof error.code === "string"
    ? error.code
    : error.name;
}
