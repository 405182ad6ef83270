import { createHash, generateKeyPairSync } from "node:crypto";

// Avoid the package's index, which intercepts all HTTP requests of the process.
import {
  initializeCA,
  initializeCTLog,
} from "@sigstore/mock/dist/fulcio/index.js";
import { initializeTLog } from "@sigstore/mock/dist/rekor/index.js";
import { initializeTSA } from "@sigstore/mock/dist/timestamp/index.js";

import type { Signer } from "../../../src/common/ports.js";
import { type Envelope, envelopeOf, preAuthEncoding } from "./signing.js";

/** Options for creating a keyless signature. */
export interface Signing {
  /** Whether the certificate is in the certificate transparency log. Default: true. */
  readonly isCertified?: boolean;
  /** The transparency log to use. Default: Rekor v1, which adds a timestamp. */
  readonly log?: "rekor" | "rekor 2" | "none";
  /** The delay between issuing the certificate and logging the signature. Default: 1 s. */
  readonly loggedAfterMs?: number;
  /** Whether to add an RFC 3161 timestamp. Default: false. */
  readonly isStamped?: boolean;
  /** Further extensions of the certificate. A legacy one has no DER encoding. */
  readonly extensions?: readonly {
    oid: string;
    value: string;
    legacy?: boolean;
  }[];
}

/** A Sigstore bundle in its JSON form. */
export interface KeylessBundle {
  readonly mediaType: string;
  readonly verificationMaterial: object;
  readonly dsseEnvelope: Envelope;
}

/** Rekor's response for a log entry; the package has no types for it. */
interface LogEntry {
  readonly body: string;
  readonly integratedTime: number;
  /** Hex-encoded, like `rootHash`. */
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

/** In-process Sigstore services with their own keys. */
export interface Sigstore {
  /** The contents of their trusted_root.json. */
  readonly trustedRoot: Readonly<Record<string, unknown>>;
  /** Creates a keyless signature, as `cosign sign` does. */
  sign(
    statement: string,
    signer: Signer,
    signing?: Signing,
  ): Promise<KeylessBundle>;
}

const MINUTE_MS = 60_000;
const ISSUER_OID = "1.3.6.1.4.1.57264.1.8";

/** @param logUrl the URL of the Rekor log */
export async function startSigstore(
  logUrl = "https://rekor.example.test",
): Promise<Sigstore> {
  const keys = { ca: pair(), certificates: pair(), log: pair(), tsa: pair() };
  // Later than the CA certificates, and in whole seconds like certificate validity times.
  const issuedAtMs = Math.ceil(Date.now() / 1000) * 1000 + MINUTE_MS;
  const issuedAt = new Date(issuedAtMs);
  const certificateLog = await initializeCTLog(keys.certificates, issuedAt);
  const ca = await initializeCA(keys.ca, certificateLog, issuedAt);
  const caWithoutCtLog = await initializeCA(keys.ca, undefined, issuedAt);
  const tsa = await initializeTSA(keys.tsa, issuedAt);

  async function logEntriesFor(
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
    const response = (await rekor.log(entry)) as Record<string, LogEntry>;
    return Object.values(response).map((logEntry) => {
      const { inclusionProof, signedEntryTimestamp } = logEntry.verification;
      const { checkpoint, logIndex, rootHash, treeSize } = inclusionProof;
      return {
        logIndex: `${logEntry.logIndex}`,
        logId: { keyId: base64(Buffer.from(logEntry.logID, "hex")) },
        kindVersion: { kind: entry.kind, version: entry.apiVersion },
        // Rekor v2 adds no timestamp; a timestamp authority provides it.
        ...(log === "rekor" && {
          integratedTime: `${logEntry.integratedTime}`,
          inclusionPromise: { signedEntryTimestamp },
        }),
        inclusionProof: {
          logIndex: `${logIndex}`,
          rootHash: base64(Buffer.from(rootHash, "hex")),
          treeSize: `${treeSize}`,
          hashes: [],
          checkpoint: { envelope: checkpoint },
        },
        canonicalizedBody: logEntry.body,
      };
    });
  }

  async function timestampsFor(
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
      const issuing = signing.isCertified === false ? caWithoutCtLog : ca;
      const certificate = Buffer.from(
        (await issuing.issueCertificate({
          publicKey: spkiOf(own),
          subjectAltName: identity,
          extensions: [
            { oid: ISSUER_OID, value: issuer },
            ...(signing.extensions ?? []),
          ],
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
          tlogEntries: await logEntriesFor(dsseEnvelope, certificate, signing),
          timestampVerificationData: {
            rfc3161Timestamps: await timestampsFor(dsseEnvelope, signing),
          },
        },
        dsseEnvelope,
      };
    },
  };
}

/** The Rekor v1 log entry for an envelope. */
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

/**
 * Replaces a bundle's certificate with 173 bytes that Sigstore's parser would read for months. Each
 * OCTET STRING holds the header of a SEQUENCE that covers all the following ones.
 */
export function withEndlessCertificate(bundle: KeylessBundle): KeylessBundle {
  const header = (tag: number, length: number) =>
    length < 128 ? [tag, length] : [tag, 0x81, length];
  let rest = [0x05, 0];
  for (let count = 0; count < 40; count++) {
    const sequence = header(0x30, rest.length);
    rest = [...header(0x04, sequence.length), ...sequence, ...rest];
  }
  const rawBytes = base64(Buffer.from([...header(0x30, rest.length), ...rest]));
  const certificate = { rawBytes };
  return {
    ...bundle,
    verificationMaterial: { ...bundle.verificationMaterial, certificate },
  };
}
