import { constants, type X509Certificate } from "node:crypto";
import { createServer, type Server, type TLSSocket } from "node:tls";

import type { ClientRefusal } from "../../common/ports.js";
import { isWithinDates, hasWeakSignatureHash } from "./certificate.js";
import type { TlsIdentity } from "./tls-files.js";
import type { Refusal } from "./tls-refusal.js";

/**
 * Creates a TLS server that requests a client certificate but does not verify it. The
 * `secureConnection` handler must call {@link verifyClient} before it uses the socket.
 */
export function createTlsServer(identity: TlsIdentity): Server {
  return createServer({
    cert: identity.certificate,
    key: identity.privateKey,
    ca: identity.clientAuthorities.map(String),
    requestCert: true,
    // OpenSSL cannot verify Crossplane's certificates: see verifyClient.
    rejectUnauthorized: false,
    ALPNProtocols: ["h2"],
    minVersion: "TLSv1.2",
    // Disable session resumption, because a resuming client does not present its certificate again.
    secureOptions: constants.SSL_OP_NO_TICKET,
  });
}

export type ClientVerdict =
  | { readonly kind: "accepted" }
  | { readonly kind: "refused"; readonly refusal: Refusal };

/**
 * Verifies the certificate that a client presented in the handshake.
 *
 * Crossplane gives its CA and every leaf the same subject and serial number, so OpenSSL treats each
 * leaf as self-signed and stops. Such a leaf is verified here: a trusted CA issued and signed it,
 * both are within their validity periods and have long enough keys, and it allows client
 * authentication.
 */
export function verifyClient(
  socket: Pick<
    TLSSocket,
    "authorizationError" | "authorized" | "getPeerX509Certificate"
  >,
  authorities: readonly X509Certificate[],
  nowMs: number,
): ClientVerdict {
  // Check this first: Node reports a resumed session without a certificate as authorized.
  const leaf = socket.getPeerX509Certificate();
  if (leaf === undefined)
    return refuse("no-certificate", "no client certificate");
  // OpenSSL trusts any certificate in ca.crt, even when a client presents it as a leaf.
  if (leaf.ca) {
    return refuse(
      "not-for-clients",
      "client certificate is a CA certificate (CA:TRUE)",
    );
  }
  if (socket.authorized) {
    // A certificate without extended key usages is valid for any purpose, as in other TLS stacks.
    const usages = usagesOf(leaf);
    if (usages.length > 0 && !usages.includes(clientAuth)) {
      return refuseUsages();
    }
    return hasShortKey(leaf) ? refuseShortKey() : { kind: "accepted" };
  }
  const error = String(socket.authorizationError);
  if (error !== "DEPTH_ZERO_SELF_SIGNED_CERT") {
    const kind = opensslRefusals.get(error) ?? "untrusted";
    return refuse(kind, `client certificate: ${error}`);
  }
  return verifyLeaf(leaf, authorities, nowMs);
}

const clientAuth = "1.3.6.1.5.5.7.3.2";

/** OpenSSL verification errors that map to a refusal other than `untrusted`. */
const opensslRefusals: ReadonlyMap<string, ClientRefusal> = new Map([
  ["CERT_HAS_EXPIRED", "expired"],
  ["CERT_NOT_YET_VALID", "expired"],
  ["INVALID_PURPOSE", "not-for-clients"],
]);

function verifyLeaf(
  leaf: X509Certificate,
  authorities: readonly X509Certificate[],
  nowMs: number,
): ClientVerdict {
  // Several CAs can match, because a CA may have renewed its certificate with the same key.
  const issuers = authorities.filter((authority) =>
    isIssuerOf(authority, leaf),
  );
  const [issuer] = issuers;
  if (issuer === undefined) {
    return refuse(
      "untrusted",
      "client certificate is not signed by a CA in ca.crt",
    );
  }
  if (!isWithinDates(leaf, nowMs)) {
    return refuse("expired", "client certificate is expired or not valid yet");
  }
  if (!issuers.some((each) => isWithinDates(each, nowMs))) {
    return refuse("expired", "the CA in ca.crt is expired or not valid yet");
  }
  if (!usagesOf(leaf).includes(clientAuth)) return refuseUsages();
  // OpenSSL would apply the remaining checks by security level, which varies between its versions.
  if (hasShortKey(leaf)) return refuseShortKey();
  if (hasShortKey(issuer)) {
    return refuse(
      "untrusted",
      "the CA in ca.crt has a key of less than 2048 bits (RSA)",
    );
  }
  if (hasWeakSignatureHash(leaf)) {
    return refuse(
      "untrusted",
      "client certificate is signed with MD5 or SHA-1",
    );
  }
  return { kind: "accepted" };
}

/**
 * Whether the leaf names this CA as its issuer and is signed with its key. `checkIssued` must come
 * first: for a CA key that OpenSSL cannot read, it returns false where `publicKey` would throw.
 */
function isIssuerOf(
  authority: X509Certificate,
  leaf: X509Certificate,
): boolean {
  return (
    authority.ca &&
    leaf.checkIssued(authority) &&
    leaf.verify(authority.publicKey)
  );
}

/** Applies to RSA and DSA keys. Elliptic curve keys have no modulus. */
const minModulusBits = 2048;

/** `publicKey` cannot throw here, because OpenSSL has already read this key. */
function hasShortKey({ publicKey }: X509Certificate): boolean {
  const { modulusLength = minModulusBits } =
    publicKey.asymmetricKeyDetails ?? {};
  return modulusLength < minModulusBits;
}

/**
 * The extended key usages. Node calls them `keyUsage`, which is undefined if there are none,
 * despite its type.
 */
function usagesOf(certificate: X509Certificate): readonly string[] {
  return [certificate.keyUsage].flat().filter(Boolean);
}

function refuseUsages(): ClientVerdict {
  return refuse(
    "not-for-clients",
    "client certificate does not allow client authentication (clientAuth)",
  );
}

function refuseShortKey(): ClientVerdict {
  return refuse(
    "untrusted",
    "client certificate has a key of less than 2048 bits (RSA)",
  );
}

function refuse(kind: ClientRefusal, reason: string): ClientVerdict {
  return { kind: "refused", refusal: { kind, reason } };
}
