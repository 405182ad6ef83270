import {
  createHash,
  generateKeyPairSync,
  type KeyObject,
  sign,
} from "node:crypto";

import type {
  Evidence,
  Trust,
  TrustedKey,
} from "../../../src/loader/signatures/evidence.js";
import type { Digest } from "../../../src/common/ports.js";

/** A private key and its trusted public key. */
export interface SigningKey extends TrustedKey {
  readonly privateKey: KeyObject;
}

/** The key types that cosign supports, with its default hash for each. */
const kinds = {
  "P-256": {
    hash: "sha256",
    pair: () => generateKeyPairSync("ec", { namedCurve: "P-256" }),
  },
  "P-384": {
    hash: "sha384",
    pair: () => generateKeyPairSync("ec", { namedCurve: "P-384" }),
  },
  RSA: {
    hash: "sha256",
    pair: () => generateKeyPairSync("rsa", { modulusLength: 2048 }),
  },
} as const;

export type KeyKind = keyof typeof kinds;

export function newKey(kind: KeyKind = "P-256"): SigningKey {
  const { hash, pair } = kinds[kind];
  const { privateKey, publicKey } = pair();
  const spki = publicKey.export({ type: "spki", format: "der" });
  const hex = createHash("sha256").update(spki).digest("hex");
  return { privateKey, publicKey, hash, fingerprint: `sha256:${hex}` };
}

/** The trust material for these --cosign-key keys, without a --cosign-trusted-root. */
export function trustIn(...keys: readonly TrustedKey[]): Trust {
  const key = keys.map(({ fingerprint }) => fingerprint).join(" ");
  return { key, keys, root: null };
}

/** The in-toto statement that a signature bundle contains. */
export function statementFor(
  digest: Digest,
  predicateType = "https://sigstore.dev/cosign/sign/v1",
): string {
  const [, sha256] = digest.split(":");
  return JSON.stringify({
    _type: "https://in-toto.io/Statement/v1",
    subject: [{ digest: { sha256 }, annotations: {} }],
    predicateType,
  });
}

/** A DSSE envelope in its JSON form. */
export interface Envelope {
  readonly payload: string;
  readonly payloadType: string;
  readonly signatures: readonly { readonly sig: string }[];
}

export function envelopeOf(
  statement: string,
  { hash, privateKey }: Pick<SigningKey, "hash" | "privateKey">,
  payloadType = "application/vnd.in-toto+json",
): Envelope {
  const signed = preAuthEncoding(statement, payloadType);
  const signature = sign(hash, signed, privateKey);
  return {
    payload: Buffer.from(statement).toString("base64"),
    payloadType,
    signatures: [{ sig: signature.toString("base64") }],
  };
}

/** The DSSE pre-authentication encoding, which is what the signature covers. */
export function preAuthEncoding(payload: string, payloadType: string): Buffer {
  const withLength = (text: string) => `${Buffer.byteLength(text)} ${text}`;
  return Buffer.from(
    `DSSEv1 ${withLength(payloadType)} ${withLength(payload)}`,
  );
}

/** The JSON of a key-based bundle, as cosign creates it. */
export function bundleOf(dsseEnvelope: Envelope): string {
  return JSON.stringify({
    mediaType: "application/vnd.dev.sigstore.bundle.v0.3+json",
    verificationMaterial: { publicKey: { hint: "" } },
    dsseEnvelope,
  });
}

/** A bundle that signs a digest. */
export function signedBundle(digest: Digest, key: SigningKey): Evidence {
  const text = bundleOf(envelopeOf(statementFor(digest), key));
  return { kind: "bundle", text };
}

/** Like {@link signedBundle}, in the .sig tag format. */
export function signedPayload(
  digest: Digest,
  key: SigningKey,
): Extract<Evidence, { kind: "payload" }> {
  const text = JSON.stringify({
    critical: {
      identity: { "docker-reference": "" },
      image: { "docker-manifest-digest": digest },
      type: "cosign container image signature",
    },
    optional: null,
  });
  const signature = sign(key.hash, Buffer.from(text), key.privateKey);
  return {
    kind: "payload",
    text,
    signature: signature.toString("base64"),
    isKeyless: false,
  };
}
