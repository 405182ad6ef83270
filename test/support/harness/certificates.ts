import {
  generateKeyPairSync,
  randomBytes,
  sign,
  X509Certificate,
  type KeyPairKeyObjectResult,
} from "node:crypto";

import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import * as x509 from "@peculiar/asn1-x509";

/** A PEM-encoded certificate and key. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** Creates CAs and the certificates that they issue, without openssl. */
export interface CertificateAuthorities {
  /** Creates a CA and returns its certificate. */
  authority(name: string, issuer?: string): string;
  /**
   * Returns an expired certificate with the name and key of a CA, or of the latest leaf if `name`
   * is null.
   */
  expired(name: string | null, issuer: string): string;
  /** @param altNames in OpenSSL syntax: `DNS:localhost,IP:127.0.0.1` */
  leaf(options: { authority: string; altNames: string }): KeyPair;
}

interface Subject {
  readonly name: string;
  readonly keys: KeyPairKeyObjectResult;
  /** Undefined for a CA. */
  readonly altNames?: string;
}

const DAY_MS = 86_400_000;
const COMMON_NAME = "2.5.4.3";
const ECDSA_WITH_SHA256 = "1.2.840.10045.4.3.2";
const EXPIRED = {
  notBefore: new Date("2020-01-01"),
  notAfter: new Date("2020-01-02"),
};

export function createCertificateAuthorities(): CertificateAuthorities {
  const subjects = new Map<string, Subject>();
  let leaves = 0;

  function create(name: string, issuer: string, altNames?: string): KeyPair {
    const keys = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    subjects.set(name, { name, keys, altNames });
    return {
      cert: issue(subjects.get(name), subjects.get(issuer), {
        notBefore: new Date(Date.now() - DAY_MS),
        notAfter: new Date(Date.now() + 2 * DAY_MS),
      }),
      key: keys.privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
    };
  }

  return {
    authority: (name, issuer = name) => create(name, issuer).cert,
    expired: (name, issuer) =>
      issue(
        subjects.get(name ?? `leaf${leaves}`),
        subjects.get(issuer),
        EXPIRED,
      ),
    leaf: ({ authority, altNames }) =>
      create(`leaf${(leaves += 1)}`, authority, altNames),
  };
}

/** Returns the certificate as PEM. */
function issue(
  subject: Subject,
  issuer: Subject,
  validity: typeof EXPIRED,
): string {
  const algorithm = new x509.AlgorithmIdentifier({
    algorithm: ECDSA_WITH_SHA256,
  });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: Uint8Array.of(1, ...randomBytes(8)).buffer,
    signature: algorithm,
    issuer: nameOf(issuer),
    subject: nameOf(subject),
    validity: new x509.Validity(validity),
    subjectPublicKeyInfo: AsnConvert.parse(
      publicKeyOf(subject),
      x509.SubjectPublicKeyInfo,
    ),
    extensions: extensionsOf(subject, issuer),
  });
  const signed = Buffer.from(AsnConvert.serialize(tbsCertificate));
  const certificate = new x509.Certificate({
    tbsCertificate,
    signatureAlgorithm: algorithm,
    signatureValue: Uint8Array.from(
      sign("sha256", signed, issuer.keys.privateKey),
    ).buffer,
  });
  return new X509Certificate(
    Buffer.from(AsnConvert.serialize(certificate)),
  ).toString();
}

function extensionsOf(subject: Subject, issuer: Subject): x509.Extensions {
  const { altNames } = subject;
  const keyIdOf = (owner: Subject) => publicKeyOf(owner).subarray(-20);
  const values = {
    [x509.id_ce_basicConstraints]: new x509.BasicConstraints({
      cA: altNames === undefined,
    }),
    [x509.id_ce_subjectKeyIdentifier]: new x509.SubjectKeyIdentifier(
      keyIdOf(subject),
    ),
    [x509.id_ce_authorityKeyIdentifier]: new x509.AuthorityKeyIdentifier({
      keyIdentifier: new x509.KeyIdentifier(keyIdOf(issuer)),
    }),
    ...(altNames && {
      [x509.id_ce_subjectAltName]: new x509.SubjectAlternativeName(
        altNames.split(",").map(altNameOf),
      ),
    }),
  };
  return new x509.Extensions(
    Object.entries(values).map(
      ([extnID, value]) =>
        new x509.Extension({
          extnID,
          critical: extnID === x509.id_ce_basicConstraints,
          extnValue: new OctetString(AsnConvert.serialize(value)),
        }),
    ),
  );
}

function altNameOf(text: string): x509.GeneralName {
  const value = text.slice(text.indexOf(":") + 1);
  return new x509.GeneralName(
    text.startsWith("IP:") ? { iPAddress: value } : { dNSName: value },
  );
}

function nameOf({ name }: Subject): x509.Name {
  const commonName = new x509.AttributeTypeAndValue({
    type: COMMON_NAME,
    value: new x509.AttributeValue({ utf8String: name }),
  });
  return new x509.Name([new x509.RelativeDistinguishedName([commonName])]);
}

function publicKeyOf({ keys }: Subject): Uint8Array {
  return Uint8Array.from(
    keys.publicKey.export({ type: "spki", format: "der" }),
  );
}
