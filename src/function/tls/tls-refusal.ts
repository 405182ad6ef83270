import type { ClientRefusal, Logger } from "../../common/ports.js";

/** Why a connection is closed. */
export interface Refusal {
  /** What it is counted as. */
  readonly kind: ClientRefusal;
  /** For whoever runs the server. */
  readonly reason: string;
}

const toldAgainAfterMs = 60_000;

/**
 * Tells why connections are closed: each reason at once, then once a minute while it goes on, with
 * how many there were and the last one's address.
 */
export function createRefusalLog(
  logger: Logger,
): (peer: string | undefined, reason: string) => void {
  /** Since the last line, by reasons that were told within the last minute. */
  const untold = new Map<string, { peer: string; connections: number }>();

  function tell(reason: string, peer: string, connections: number): void {
    logger.warn({ peer, reason, connections }, "client refused");
    const since = { peer, connections: 0 };
    untold.set(reason, since);
    setTimeout(() => {
      untold.delete(reason);
      if (since.connections > 0) tell(reason, since.peer, since.connections);
    }, toldAgainAfterMs).unref();
  }

  return (peer = "unknown", reason) => {
    const since = untold.get(reason);
    if (since === undefined) {
      tell(reason, peer, 1);
      return;
    }
    since.peer = peer;
    since.connections += 1;
  };
}

/** For a client that may come in, but cannot speak gRPC. */
export const noHttp2: Refusal = {
  kind: "no-http2",
  reason: "the client does not offer HTTP/2",
};

export const hungUp = handshakeFailed(
  "the client hung up before the TLS handshake had ended",
);
export const tooSlow = handshakeFailed("the TLS handshake took more than 10 s");
export const tooLong = handshakeFailed(
  "the client said more than 16 KiB in the TLS handshake",
);
export const tooMany = handshakeFailed(
  "more than 1,024 TLS handshakes had not ended, this was the oldest",
);

function handshakeFailed(reason: string): Refusal {
  return { kind: "handshake", reason };
}

export const crowdedOut = handshakeFailed(
  "file descriptors ran short before the TLS handshake had ended, this was the oldest",
);

/** OpenSSL's own sentences name source files and threads; these say what an operator can look for. */
const reasons: ReadonlyMap<string, string> = new Map([
  ["ERR_SSL_HTTP_REQUEST", "the client does not speak TLS"],
  ["ERR_SSL_WRONG_VERSION_NUMBER", "the client does not speak TLS"],
  [
    "ERR_SSL_UNSUPPORTED_PROTOCOL",
    "the client speaks no TLS of version 1.2 or newer",
  ],
]);

/** What a client says that does not like the certificate it was shown. */
const distrust = /ALERT_(?:UNKNOWN_CA|\w*CERTIFICATE\w*)$/;

/** Why a TLS handshake failed; null when OpenSSL has nothing against what it heard. */
export function handshakeRefusal(error: Error): Refusal | null {
  const code = "code" in error ? String(error.code) : "";
  if (!code.startsWith("ERR_SSL_")) return null;
  if (code === "ERR_SSL_NO_APPLICATION_PROTOCOL") return noHttp2;
  if (distrust.test(code)) {
    return {
      kind: "distrusts-us",
      reason: `the client does not accept tls.crt: ${code}`,
    };
  }
  return handshakeFailed(reasons.get(code) ?? `TLS handshake: ${code}`);
}
