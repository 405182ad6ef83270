import { createHash, generateKeyPairSync } from "node:crypto";

// Not from the package's index: that one changes how every module of the process sends HTTP requests.
import {
  initializeCA,
  initializeCTLog,
} from "@sigstore/mock/dist/fulcio/index.js";
import { initializeTLog } from "@sigstore/mock/dist/rekor/index.js";
import { initializeTSA } from "@sigstore/mock/dist/timestamp/index.js";

import type { Signer } from "../../../../src/common/ports.js";
import { type Envelope, envelopeOf, preAuthEncoding } from "./signing.js";

/** How a keyless signature comes about, where it is not as usual. */
export interface Signing {
  /** Whether its certificate is in the certificate log; default true. */
  readonly isCertified?: boolean;
  /** Which log it is in; default Rekor, which says when. */
  readonly log?: "rekor" | "rekor 2" | "none";
  /** How long after its certificate was made it is logged; default a second. */
  readonly loggedAfterMs?: number;
  /** Whether a timestamp authority vouches for its time; default false. */
  readonly isStamped?: boolean;
}

/** A Sigstore bundle, as it is written in JSON. */
export interface KeylessBundle {
  readonly mediaType: string;
  readonly verificationMaterial: object;
  readonly dsseEnvelope: Envelope;
}

/** What Rekor answers of an entry; the package has no types for it. */
interface Logged {
  readonly body: string;
  readonly integratedTime: number;
  /** In hex, as the hash below. */
  readonly logID: string;
  readonly logIndex: number;
  readonly verification: {
    readonly signedEntryTimestamp: string;
    readonly inclusionProof: {
      readonly logIndex: number;
      readonly treeSize: number;
      readonly rootHash: string;
      readonly checkpoint: string;
    };
  };
}

/** Sigstore's services, in this process and with keys of their own. */
export interface Sigstore {
  /** What trusted_root.json says of them. */
  readonly trustedRoot: Readonly<Record<string, unknown>>;
  /** Signs as `cosign sign` does without a key. */
  sign(
    statement: string,
    signer: Signer,
    signing?: Signing,
  ): Promise<KeylessBundle>;
}

const MINUTE_MS = 60_000;
const ISSUER_OID = "1.3.6.1.4.1.57264.1.8";

/** @param logUrl of its Rekor */
export async function startSigstore(
  logUrl = "https://rekor.example.test",
): Promise<Sigstore> {
  const keys = { ca: pair(), certificates: pair(), log: pair(), tsa: pair() };
  // After the authorities' own certificates are made, and in whole seconds, as they write it.
  const issuedAtMs = Math.ceil(Date.now() / 1000) * 1000 + MINUTE_MS;
  const issuedAt = new Date(issuedAtMs);
  const certificateLog = await initializeCTLog(keys.certificates, issuedAt);
  const ca = await initializeCA(keys.ca, certificateLog, issuedAt);
  const secretive = await initializeCA(keys.ca, undefined, issuedAt);
  const tsa = await initializeTSA(keys.tsa, issuedAt);

  async function logged(
    envelope: Envelope,
    certificate: Buffer,
    { log = "rekor", loggedAfterMs = 1000 }: Signing,
  ): Promise<readonly object[]> {
    if (log === "none") return [];
    const loggedAt = new Date(issuedAtMs + loggedAfterMs);
    const rekor = await initializeTLog(logUrl, keys.log, loggedAt);
    const entry =
      log === "rekor"
        ? entryOf(envelope, certificate)
        : entryOfRekor2(envelope, certificate);
    const answer = (await rekor.log(entry)) as Record<string, Logged>;
    return Object.values(answer).map((made) => {
      const { inclusionProof, signedEntryTimestamp } = made.verification;
      const { checkpoint, logIndex, rootHash, treeSize } = inclusionProof;
      return {
        logIndex: `${made.logIndex}`,
        logId: { keyId: base64(Buffer.from(made.logID, "hex")) },
        kindVersion: { kind: entry.kind, version: entry.apiVersion },
        // The second Rekor leaves time to timestamp authorities.
        ...(log === "rekor" && {
          integratedTime: `${made.integratedTime}`,
          inclusionPromise: { signedEntryTimestamp },
        }),
        inclusionProof: {
          logIndex: `${logIndex}`,
          rootHash: base64(Buffer.from(rootHash, "hex")),
          treeSize: `${treeSize}`,
          hashes: [],
          checkpoint: { envelope: checkpoint },
        },
        canonicalizedBody: made.body,
      };
    });
  }

  async function stamped(
    { signatures }: Envelope,
    { isStamped = false }: Signing,
  ): Promise<readonly { readonly signedTimestamp: string }[]> {
    if (!isStamped) return [];
    const stamp = await tsa.timestamp({
      artifactHash: sha256(Buffer.from(signatures[0]?.sig ?? "", "base64")),
      hashAlgorithmOID: "2.16.840.1.101.3.4.2.1",
      policyOID: "1.3.6.1.4.1.57264.2",
      nonce: 1,
    });
    return [{ signedTimestamp: base64(stamp) }];
  }

  return {
    trustedRoot: {
      mediaType: "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
      tlogs: [logOf(keys.log, logUrl)],
      certificateAuthorities: [authorityOf(ca.rootCertificate)],
      ctlogs: [logOf(keys.certificates, "https://ctfe.example.test")],
      timestampAuthorities: [
        authorityOf(tsa.intCertificate, tsa.rootCertificate),
      ],
    },
    async sign(statement, { identity, issuer }, signing = {}) {
      const own = pair();
      const issuing = signing.isCertified === false ? secretive : ca;
      const certificate = Buffer.from(
        (await issuing.issueCertificate({
          publicKey: spkiOf(own),
          subjectAltName: identity,
          extensions: [{ oid: ISSUER_OID, value: issuer }],
        })) as Buffer,
      );
      const { privateKey } = own;
      const dsseEnvelope = envelopeOf(statement, {
        hash: "sha256",
        privateKey,
      });
      return {
        mediaType: "application/vnd.dev.sigstore.bundle.v0.3+json",
        verificationMaterial: {
          certificate: { rawBytes: base64(certificate) },
          tlogEntries: await logged(dsseEnvelope, certificate, signing),
          timestampVerificationData: {
            rfc3161Timestamps: await stamped(dsseEnvelope, signing),
          },
        },
        dsseEnvelope,
      };
    },
  };
}

/** What Rekor writes down of an envelope. */
function entryOf(envelope: Envelope, certificate: Buffer) {
  const { payload, signatures } = envelope;
  const hashOf = (bytes: string | Buffer) => ({
    algorithm: "sha256",
    value: sha256(bytes).toString("hex"),
  });
  const lines = base64(certificate).replace(/.{1,64}/gu, "$&\n");
  const pem = `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`;
  return {
    kind: "dsse",
    apiVersion: "0.0.1",
    spec: {
      envelopeHash: hashOf(JSON.stringify(envelope)),
      payloadHash: hashOf(Buffer.from(payload, "base64")),
      signatures: signatures.map(({ sig }) => ({
        signature: sig,
        verifier: base64(Buffer.from(pem)),
      })),
    },
  };
}

function entryOfRekor2(envelope: Envelope, certificate: Buffer) {
  const { payload, payloadType, signatures } = envelope;
  const text = Buffer.from(payload, "base64").toString();
  return {
    kind: "hashedrekord",
    apiVersion: "0.0.2",
    spec: {
      hashedRekordV002: {
        data: {
          algorithm: "SHA2_256",
          digest: base64(sha256(preAuthEncoding(text, payloadType))),
        },
        signature: {
          content: signatures[0]?.sig,
          verifier: {
            keyDetails: "PKIX_ECDSA_P256_SHA_256",
            x509Certificate: { rawBytes: base64(certificate) },
          },
        },
      },
    },
  };
}

const validFor = { start: "2020-01-01T00:00:00Z" };

function logOf(keys: ReturnType<typeof pair>, baseUrl: string) {
  const spki = spkiOf(keys);
  return {
    baseUrl,
    hashAlgorithm: "SHA2_256",
    publicKey: {
      rawBytes: base64(spki),
      keyDetails: "PKIX_ECDSA_P256_SHA_256",
      validFor,
    },
    logId: { keyId: base64(sha256(spki)) },
  };
}

function authorityOf(...chain: readonly ArrayBufferView[]) {
  const certificates = chain.map((bytes) => ({ rawBytes: base64(bytes) }));
  return { certChain: { certificates }, validFor };
}

function pair() {
  return generateKeyPairSync("ec", { namedCurve: "P-256" });
}

function spkiOf({ publicKey }: ReturnType<typeof pair>) {
  return publicKey.export({ type: "spki", format: "der" });
}

function sha256(bytes: string | Buffer): Buffer {
  return createHash("sha256").update(bytes).digest();
}

function base64({ buffer, byteLength, byteOffset }: ArrayBufferView): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString("base64");
}
