/**
 * Verifies one signature against one digest. Everything here is synchronous and offline, so a
 * keyless signature is only prepared for the worker thread.
 */
import { type KeyObject, verify } from "node:crypto";

import { quoted } from "../../common/errors.js";
import type { Digest, Signer } from "../../common/ports.js";
import {
  fromBase64,
  readEnvelope,
  signedBytes,
} from "../../util/formats/dsse.js";
import { parseStrictJson } from "../oci/images/strict-json.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../util/formats/json.js";

/**
 * The current trust material for signature verification: public keys and the Sigstore trusted root.
 */
export interface Trust {
  /** A cache key that identifies this set of public keys and trusted root. */
  readonly key: string;
  /** Null if --cosign-key is not set. */
  readonly keys: readonly TrustedKey[] | null;
  /** The validated text of --cosign-trusted-root. Null if that flag is not set. */
  readonly root: string | null;
}

/** A public key from --cosign-key. */
export interface TrustedKey {
  readonly publicKey: KeyObject;
  /** Cosign's default hash for this key type, which is tried first. */
  readonly hash: "sha256" | "sha384";
  /** `sha256:` followed by the hex digest of the key's SPKI, for logging. */
  readonly fingerprint: string;
}

/** An unverified signature of a module, as stored in a registry. */
export type Evidence =
  /** A Sigstore bundle, as created by cosign 3. */
  | { readonly kind: "bundle"; readonly text: string }
  /** A layer under a .sig tag, as created by cosign 2. */
  | {
      readonly kind: "payload";
      readonly text: string;
      /** Base64-encoded. */
      readonly signature: string;
      /** Whether the layer has a certificate annotation. */
      readonly isKeyless: boolean;
    };

/** The result of verifying one signature. */
export type VerifyResult =
  /** Signed with a trusted key. */
  | { readonly kind: "by-key"; readonly fingerprint: string }
  /** A keyless signature that names the digest. It is not verified yet. */
  | { readonly kind: "keyless"; readonly trustedRoot: string }
  | Invalid;

/** The signer that a certificate names. */
export interface CertifiedSigner extends Signer {
  /** The identity of another owner's workflow that called the signing one. */
  readonly caller?: string;
}

/** The result of verifying a keyless signature. */
export type KeylessResult =
  /** The policy still has to decide whether the signer is trusted. */
  { readonly kind: "by-signer"; readonly signer: CertifiedSigner } | Invalid;

interface Invalid {
  readonly kind: "invalid";
  readonly reason: string;
}

/** The failure reasons for a malformed bundle and a malformed .sig tag. */
export const UNREADABLE = "its bundle cannot be read";
export const UNREADABLE_SIG_TAG = "its .sig tag cannot be read";

const IN_TOTO = "application/vnd.in-toto+json";

/** The in-toto predicate type of a cosign signature, as opposed to other attestations. */
export const SIGNATURE_PREDICATE = "https://sigstore.dev/cosign/sign/v1";

/** Verifies that `evidence` is a signature of `digest`, and identifies its key. */
export function verifyEvidence(
  evidence: Evidence,
  digest: Digest,
  trust: Trust,
): VerifyResult {
  return evidence.kind === "bundle"
    ? verifyBundle(evidence.text, digest, trust)
    : verifyPayload(evidence, digest, trust);
}

function verifyBundle(
  text: string,
  digest: Digest,
  trust: Trust,
): VerifyResult {
  const bundle = parseObject(Buffer.from(text));
  const envelope =
    bundle && readEnvelope(member(bundle, "dsseEnvelope"), IN_TOTO);
  const statement = envelope && parseObject(envelope.payload);
  if (!bundle || !envelope || !statement) return invalid(UNREADABLE);
  // Other attestation types are not signatures of the module, even from a trusted signer.
  const predicate = member(statement, "predicateType");
  if (predicate !== SIGNATURE_PREDICATE) {
    const got = typeof predicate === "string" ? quoted(predicate, 200) : '""';
    return invalid(
      `signed statement's predicate type is ${got}, not ${SIGNATURE_PREDICATE}`,
    );
  }
  // A key-based signature may also have a certificate, which `cosign verify --key` ignores.
  const byKey = findKey(signedBytes(envelope), envelope.signature, trust);
  const result =
    byKey.kind === "invalid" && isKeyless(bundle) ? asKeyless(trust) : byKey;
  if (result.kind === "invalid" || hasSubject(statement, digest)) return result;
  return invalid(OTHER_DIGEST);
}

const OTHER_DIGEST = "signed statement is for another digest";

function verifyPayload(
  { isKeyless, signature, text }: Extract<Evidence, { kind: "payload" }>,
  digest: Digest,
  trust: Trust,
): VerifyResult {
  const signed = Buffer.from(text);
  const payload = parseObject(signed);
  const bytes = fromBase64(signature);
  if (bytes === null || payload === null) return invalid(UNREADABLE_SIG_TAG);
  const result = findKey(signed, bytes, trust);
  if (result.kind === "invalid")
    return isKeyless
      ? invalid(
          "keyless signature under a .sig tag is not supported: sign again with cosign 3",
        )
      : result;
  const path = ["critical", "image", "docker-manifest-digest"];
  return path.reduce(goField, payload) === digest
    ? result
    : invalid(OTHER_DIGEST);
}

/**
 * Reads a field as cosign does with Go's encoding/json: names are case-insensitive, and the last
 * duplicate wins.
 */
function goField(value: JsonValue, name: string): JsonValue {
  const entries = Object.entries(objectOf(value) ?? {});
  return entries.findLast(([key]) => key.toLowerCase() === name)?.[1] ?? null;
}

/**
 * Cosign up to 2.5 uses SHA-256 for every key. A KMS key has a fixed hash algorithm, which may be
 * any in this list.
 */
const HASHES = ["sha256", "sha384", "sha512"];

/** Finds the trusted key that signed these bytes. */
function findKey(
  signed: Uint8Array,
  signature: Uint8Array,
  { keys }: Trust,
): VerifyResult {
  if (keys === null)
    return invalid(
      "key-based signature cannot be verified: the runtime has no --cosign-key",
    );
  const key = keys.find(({ hash, publicKey }) =>
    [...new Set([hash, ...HASHES])].some((each) =>
      verify(each, signed, publicKey, signature),
    ),
  );
  return key === undefined
    ? invalid("signature does not verify with the configured keys")
    : { kind: "by-key", fingerprint: key.fingerprint };
}

function asKeyless({ root }: Trust): VerifyResult {
  if (root === null)
    return invalid(
      "keyless signature cannot be verified: the runtime has no --cosign-trusted-root",
    );
  return { kind: "keyless", trustedRoot: root };
}

/**
 * A bundle contains either a certificate (keyless) or a public key hint, which is not
 * authenticated.
 */
function isKeyless(bundle: JsonObject): boolean {
  const material = objectOf(member(bundle, "verificationMaterial"));
  return (
    material !== null &&
    ["certificate", "x509CertificateChain"].some(
      (name) => member(material, name) !== null,
    )
  );
}

function hasSubject(statement: JsonObject, digest: Digest): boolean {
  const hex = digest.slice("sha256:".length);
  const subjects = member(statement, "subject");
  return (
    Array.isArray(subjects) &&
    (subjects as readonly JsonValue[]).some((subject) => {
      const digests =
        isJsonObject(subject) && objectOf(member(subject, "digest"));
      return digests && member(digests, "sha256") === hex;
    })
  );
}

function parseObject(bytes: Uint8Array): JsonObject | null {
  const parsed = parseStrictJson(bytes);
  return parsed.kind === "ok" ? objectOf(parsed.value) : null;
}

function objectOf(value: JsonValue): JsonObject | null {
  return isJsonObject(value) ? value : null;
}

function invalid(reason: string): VerifyResult {
  return { kind: "invalid", reason };
}
