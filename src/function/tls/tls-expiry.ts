import type { X509Certificate } from "node:crypto";

import type { Clock, Logger } from "../../common/ports.js";
import { createLogOnce } from "../../util/log-once.js";
import { notAfterOf } from "./certificate.js";
import type { TlsIdentity } from "./tls-files.js";

const dayMs = 86_400_000;
const warnBeforeMs = 30 * dayMs;

/** A certificate's expiry data, computed once per certificate set. */
interface CertificateExpiry {
  readonly file: string;
  /** Identifies the certificate across reloads. */
  readonly key: string;
  readonly expiresAtMs: number;
  readonly notAfter: string;
}

/**
 * Returns a check that warns about each certificate with less than 30 days left. It warns on first
 * sight and then at most once a day, even across reloads.
 */
export function createExpiryWarning(
  clock: Clock,
  logger: Logger,
): (identity: TlsIdentity) => void {
  const logOnce = createLogOnce({ afterMs: dayMs, nowMs: () => clock.nowMs() });
  let watched: readonly CertificateExpiry[] = [];
  let watchedIn: TlsIdentity | null = null;
  return (identity) => {
    const nowMs = clock.nowMs();
    if (watchedIn !== identity) {
      watchedIn = identity;
      watched = certificatesOf(identity);
    }
    for (const certificate of watched) {
      if (certificate.expiresAtMs - nowMs < warnBeforeMs)
        warn(certificate, nowMs);
    }
  };

  function warn(
    { key, file, expiresAtMs, notAfter }: CertificateExpiry,
    nowMs: number,
  ) {
    if (!logOnce.shouldLog(key)) return;
    logger.warn(
      { file, notAfter },
      expiresAtMs < nowMs
        ? "certificate has expired"
        : "certificate expires soon",
    );
  }
}

function certificatesOf(identity: TlsIdentity): readonly CertificateExpiry[] {
  return [
    expiryOf("tls.crt", identity.leaf),
    ...identity.clientAuthorities.map((each) => expiryOf("ca.crt", each)),
  ];
}

function expiryOf(
  file: string,
  certificate: X509Certificate,
): CertificateExpiry {
  return {
    file,
    key: `${file} ${certificate.fingerprint256}`,
    expiresAtMs: Date.parse(certificate.validTo),
    notAfter: notAfterOf(certificate),
  };
}
