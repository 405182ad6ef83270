/** One signature against one digest, with what is trusted at the moment. Nothing here waits or asks anybody. */
import { type KeyObject, verify } from "node:crypto";

import { errorText, escaped, quoted } from "../../common/errors.js";
import type { Digest, Signer } from "../../common/ports.js";
import { fromBase64, readEnvelope, signedBytes } from "../../util/dsse.js";
import { parseStrictJson } from "../oci/images/strict-json.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../util/json.js";

/** What signatures are verified with at the moment. */
export interface Trust {
  /** Equal for the same keys and root. */
  readonly key: string;
  /** Null = no --cosign-key. */
  readonly keys: readonly TrustedKey[] | null;
  /** Null = no --cosign-trusted-root. */
  readonly root: TrustedRoot | null;
}

/** A public key of --cosign-key. */
export interface TrustedKey {
  readonly publicKey: KeyObject;
  /** Cosign's default for the key, which is tried first. */
  readonly hash: "sha256" | "sha384";
  /** `sha256:` and the hex of its SPKI, for the log. */
  readonly fingerprint: string;
}

/** What keyless signatures are verified against. */
export interface TrustedRoot {
  /**
   * Whose signature is on a Sigstore bundle, as read from JSON.
   * @throws Error that says what does not hold
   */
  signerOf(bundle: unknown): Signer;
}

/** What a registry has beside a module to show that it is signed. */
export type Evidence =
  /** A Sigstore bundle, as cosign 3 makes it. */
  | { readonly kind: "bundle"; readonly text: string }
  /** A layer under a .sig tag, as cosign 2 makes it. */
  | {
      readonly kind: "payload";
      readonly text: string;
      /** In base64. */
      readonly signature: string;
      /** Whether it has a certificate beside it. */
      readonly isKeyless: boolean;
    };

/** What a piece of evidence comes to. */
export type Finding =
  /** Signed with a trusted key. */
  | { readonly kind: "by-key"; readonly fingerprint: string }
  /** Signed by somebody whom the policy may trust. */
  | { readonly kind: "by-signer"; readonly signer: Signer }
  | { readonly kind: "useless"; readonly reason: string };

/** Why a bundle is of no use that is none, and what is under a .sig tag. */
export const UNREADABLE = "its bundle cannot be read";
export const UNREADABLE_SIG_TAG = "its .sig tag cannot be read";

const IN_TOTO = "application/vnd.in-toto+json";

/** What a statement says that is a signature and no other attestation. */
export const SIGNATURE_PREDICATE = "https://sigstore.dev/cosign/sign/v1";

/** Whether evidence shows that a digest is signed, and by whom. */
export function examine(
  evidence: Evidence,
  digest: Digest,
  trust: Trust,
): Finding {
  return evidence.kind === "bundle"
    ? examineBundle(evidence.text, digest, trust)
    : examinePayload(evidence, digest, trust);
}

function examineBundle(text: string, digest: Digest, trust: Trust): Finding {
  const bundle = objectIn(Buffer.from(text));
  const envelope =
    bundle && readEnvelope(member(bundle, "dsseEnvelope"), IN_TOTO);
  const statement = envelope && objectIn(envelope.payload);
  if (!bundle || !envelope || !statement) return useless(UNREADABLE);
  // What is signed as something else is no signature of the module, whoever signed it.
  const predicate = member(statement, "predicateType");
  if (predicate !== SIGNATURE_PREDICATE) {
    const got = typeof predicate === "string" ? quoted(predicate, 200) : '""';
    return useless(
      `signed statement's predicate type is ${got}, not ${SIGNATURE_PREDICATE}`,
    );
  }
  // A signature by a key may have a certificate too, which `cosign verify --key` ignores.
  const byKey = findKey(signedBytes(envelope), envelope.signature, trust);
  const finding =
    byKey.kind === "useless" && isKeyless(bundle)
      ? findSigner(bundle, trust)
      : byKey;
  if (finding.kind === "useless" || namesSubject(statement, digest))
    return finding;
  return useless(OTHER_DIGEST);
}

const OTHER_DIGEST = "signed statement is for another digest";

function examinePayload(
  { isKeyless, signature, text }: Extract<Evidence, { kind: "payload" }>,
  digest: Digest,
  trust: Trust,
): Finding {
  const signed = Buffer.from(text);
  const payload = objectIn(signed);
  const bytes = fromBase64(signature);
  if (bytes === null || payload === null) return useless(UNREADABLE_SIG_TAG);
  const finding = findKey(signed, bytes, trust);
  if (finding.kind === "useless")
    return isKeyless
      ? useless(
          "keyless signature under a .sig tag is not supported: sign again with cosign 3",
        )
      : finding;
  const path = ["critical", "image", "docker-manifest-digest"];
  return path.reduce(goField, payload) === digest
    ? finding
    : useless(OTHER_DIGEST);
}

/** Reads a field as cosign does with Go's encoding/json: case-insensitively, and the last one wins. */
function goField(value: JsonValue, name: string): JsonValue {
  const entries = Object.entries(objectOf(value) ?? {});
  return entries.findLast(([key]) => key.toLowerCase() === name)?.[1] ?? null;
}

/** Cosign up to 2.5 uses SHA-256 for every key. A KMS key has a fixed hash, which may be any of these. */
const HASHES = ["sha256", "sha384", "sha512"];

/** The one of the trusted keys that signed these bytes. */
function findKey(
  signed: Uint8Array,
  signature: Uint8Array,
  { keys }: Trust,
): Finding {
  if (keys === null)
    return useless(
      "key-based signature cannot be verified: the runtime has no --cosign-key",
    );
  const key = keys.find(({ hash, publicKey }) =>
    [...new Set([hash, ...HASHES])].some((each) =>
      verify(each, signed, publicKey, signature),
    ),
  );
  return key === undefined
    ? useless("signature does not verify with the configured keys")
    : { kind: "by-key", fingerprint: key.fingerprint };
}

function findSigner(bundle: JsonObject, { root }: Trust): Finding {
  if (root === null)
    return useless(
      "keyless signature cannot be verified: the runtime has no --cosign-trusted-root",
    );
  try {
    return { kind: "by-signer", signer: root.signerOf(bundle) };
  } catch (thrown) {
    return useless(
      `keyless signature does not verify against the trusted root: ${escaped(errorText(thrown), 200)}`,
    );
  }
}

/** A bundle has a certificate, or the hint of a key, which proves nothing. */
function isKeyless(bundle: JsonObject): boolean {
  const material = objectOf(member(bundle, "verificationMaterial"));
  return (
    material !== null &&
    ["certificate", "x509CertificateChain"].some(
      (name) => member(material, name) !== null,
    )
  );
}

function namesSubject(statement: JsonObject, digest: Digest): boolean {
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

function objectIn(bytes: Uint8Array): JsonObject | null {
  const parsed = parseStrictJson(bytes);
  return parsed.kind === "ok" ? objectOf(parsed.value) : null;
}

function objectOf(value: JsonValue): JsonObject | null {
  return isJsonObject(value) ? value : null;
}

function useless(reason: string): Finding {
  return { kind: "useless", reason };
}
