import type { ClientRefusal, Logger } from "../../common/ports.js";

/** Why a client's connection is closed. */
export interface Refusal {
  /** The `reason` label of the metric. */
  readonly kind: ClientRefusal;
  /** The explanation that is logged. */
  readonly reason: string;
}

const logIntervalMs = 60_000;

/**
 * Logs refused connections. Each reason is logged immediately, and then once a minute while it
 * recurs, with the number of connections and the last peer's address.
 */
export function createRefusalLog(
  logger: Logger,
): (peer: string | undefined, reason: string) => void {
  /** Refusals since the last log line, for each reason that was logged within the last minute. */
  const suppressed = new Map<string, { peer: string; connections: number }>();

  function log(reason: string, peer: string, connections: number): void {
    logger.warn({ peer, reason, connections }, "client refused");
    const since = { peer, connections: 0 };
    suppressed.set(reason, since);
    setTimeout(() => {
      suppressed.delete(reason);
      if (since.connections > 0) log(reason, since.peer, since.connections);
    }, logIntervalMs).unref();
  }

  return (peer = "unknown", reason) => {
    const since = suppressed.get(reason);
    if (since === undefined) {
      log(reason, peer, 1);
      return;
    }
    since.peer = peer;
    since.connections += 1;
  };
}

/** The client does not negotiate HTTP/2, which gRPC requires. */
export const noHttp2: Refusal = {
  kind: "no-http2",
  reason: "the client does not offer HTTP/2",
};

export const clientDisconnected = handshakeFailed(
  "the client disconnected during the TLS handshake",
);
export const handshakeTimedOut = handshakeFailed(
  "the TLS handshake took more than 10 s",
);
export const handshakeTooLarge = handshakeFailed(
  "the client sent more than 16 KiB in the TLS handshake",
);
export const tooManyHandshakes = handshakeFailed(
  "more than 1,024 TLS handshakes were pending; closed the oldest",
);

function handshakeFailed(reason: string): Refusal {
  return { kind: "handshake", reason };
}

export const descriptorShortage = handshakeFailed(
  "too few file descriptors; closed the oldest pending TLS handshake",
);

/**
 * Replacements for OpenSSL's messages, which name source files and threads instead of the cause.
 */
const reasons: ReadonlyMap<string, string> = new Map([
  ["ERR_SSL_HTTP_REQUEST", "the client does not use TLS"],
  ["ERR_SSL_WRONG_VERSION_NUMBER", "the client does not use TLS"],
  [
    "ERR_SSL_UNSUPPORTED_PROTOCOL",
    "the client does not support TLS 1.2 or newer",
  ],
]);

/** TLS alerts that a client sends when it rejects the server's certificate. */
const certificateAlert = /ALERT_(?:UNKNOWN_CA|\w*CERTIFICATE\w*)$/;

/**
 * Classifies a failed TLS handshake. Returns null if it is not an OpenSSL error, such as a
 * disconnect.
 */
export function handshakeRefusal(error: Error): Refusal | null {
  const code = "code" in error ? String(error.code) : "";
  if (!code.startsWith("ERR_SSL_")) return null;
  if (code === "ERR_SSL_NO_APPLICATION_PROTOCOL") return noHttp2;
  if (certificateAlert.test(code)) {
    return {
      kind: "distrusts-us",
      reason: `the client does not accept tls.crt: ${code}`,
    };
  }
  return handshakeFailed(reasons.get(code) ?? `TLS handshake: ${code}`);
}
