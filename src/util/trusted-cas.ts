import tls, { type SecureContext } from "node:tls";

/** Node 22.15 and later can list the CAs from NODE_EXTRA_CA_CERTS and --use-system-ca. */
const { getCACertificates } = tls as { getCACertificates?: () => string[] };

/** A TLS context that trusts the CAs in `pem` in addition to Node's. */
export function trustAdditionalCas(pem: string): SecureContext {
  const defaults = getCACertificates?.() ?? tls.rootCertificates;
  return tls.createSecureContext({ ca: [...defaults, pem] });
}
