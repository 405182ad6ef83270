import { type KeyObject, sign, verify } from "node:crypto";

import { quoted } from "../../common/errors.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/formats/json.js";
import { parseJson } from "../manifest/json-document.js";
import { canonicalBytes, digestOf } from "./canonical.js";
import { PresenceError } from "./error.js";
import type { PinnedKey } from "./keys.js";
import type { SignedManifest } from "./manifest.js";
import {
  checkSchema,
  readCanonical,
  readSignedManifest,
} from "./read-manifest.js";
import type { Digest } from "../../common/ports.js";
import { fromBase64, signedBytes } from "../../util/formats/dsse.js";

/** A manifest whose signature was verified with a pinned key. */
export interface VerifiedManifest {
  readonly manifest: SignedManifest;
  /**
   * The digest of the canonical bytes. It excludes the signature, because ECDSA signatures are
   * malleable.
   */
  readonly digest: Digest;
  readonly keyId: string;
}

const payloadType = "application/vnd.codefly.module-manifest+json";
const maxCarrierBytes = 3 * 1024 * 1024;
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Signs a manifest.
 * @returns the signed file, or "carrier" (the document and its DSSE envelope), as one line without
 * a trailing newline
 */
export function signManifest(
  manifest: SignedManifest,
  privateKey: KeyObject,
  keyId: string,
): string {
  const payload = canonicalBytes(manifest);
  const signature = sign(
    algorithmOf(privateKey),
    signedBytes({ payload, payloadType }),
    privateKey,
  );
  const envelope = {
    payloadType,
    payload: payload.toString("base64"),
    signatures: [{ keyid: keyId, sig: signature.toString("base64") }],
  };
  return `{"document":${payload.toString()},"envelope":${JSON.stringify(envelope)}}`;
}

/**
 * Verifies a signed file (the document and its DSSE envelope), and returns its manifest and key ID.
 * Only JSON is parsed before the signature is verified.
 * @throws PresenceError unsigned, schema, invalid, not-canonical, wrong-domain; messages never
 * include payload or signature bytes
 */
export function verifyCarrier(
  bytes: Uint8Array,
  keys: ReadonlyMap<string, PinnedKey>,
): VerifiedManifest {
  const { keyId, payload, signature, type } = readCarrier(bytes);
  const document: unknown = JSON.parse(payload.toString());
  const { schema } = document as { readonly schema?: unknown };
  checkSchema(typeof schema === "string" ? schema : undefined);
  if (type !== payloadType) {
    throw unsignedError(
      `envelope.payloadType: expected ${payloadType}, got ${quoted(type)}`,
    );
  }
  const key = keys.get(keyId);
  if (key === undefined)
    throw unsignedError(`the key ${quoted(keyId)} is not pinned`);
  const isValid = verify(
    algorithmOf(key.publicKey),
    signedBytes({ payload, payloadType }),
    key.publicKey,
    signature,
  );
  if (!isValid)
    throw unsignedError(
      `the signature does not match the key ${quoted(keyId)}`,
    );
  const attested = readAttested(payload);
  const { domain } = attested.manifest.host;
  if (!key.domains.has(domain)) {
    throw new PresenceError(
      "wrong-domain",
      `host.domain is ${quoted(domain)}, for which the key ${quoted(keyId)} is not authorized`,
    );
  }
  return { ...attested, keyId };
}

/**
 * Reads a signed file that this host verified and recorded earlier, without checking its signature
 * against the current keys.
 * @throws PresenceError unsigned, schema, invalid, not-canonical
 */
export function readVerified(
  bytes: Uint8Array,
): Omit<VerifiedManifest, "keyId"> {
  return readAttested(readCarrier(bytes).payload);
}

function readAttested(payload: Buffer): Omit<VerifiedManifest, "keyId"> {
  const known = readIfCanonical(payload);
  if (known !== null) return { manifest: known, digest: digestOf(payload) };
  // The full parser gives the usual error messages, and supports generations above 2^53.
  const manifest = readSignedManifest(payload);
  if (!canonicalBytes(manifest).equals(payload)) {
    throw new PresenceError(
      "not-canonical",
      "the signature is valid, but the signed bytes are not in canonical form: sign the output of `manifest canonical`",
    );
  }
  return { manifest, digest: digestOf(payload) };
}

function readIfCanonical(payload: Buffer): SignedManifest | null {
  try {
    return readCanonical(payload);
  } catch {
    return null;
  }
}

interface Carrier {
  readonly payload: Buffer;
  readonly type: string;
  readonly keyId: string;
  readonly signature: Buffer;
}

function readCarrier(bytes: Uint8Array): Carrier {
  const { text, value } = parseCarrier(bytes);
  const carrier = members(value, "it", ["document", "envelope"]);
  const envelope = members(carrier["envelope"], "envelope", [
    "payloadType",
    "payload",
    "signatures",
  ]);
  const { signatures } = envelope;
  if (!Array.isArray(signatures) || signatures.length !== 1)
    throw unsignedError("envelope.signatures: expected exactly one");
  const [only] = signatures as readonly JsonValue[];
  const signature = members(only, "envelope.signatures[0]", ["keyid", "sig"]);
  const payload = decodeBase64(envelope["payload"], "envelope.payload");
  if (!isDocument(text, payload)) {
    throw unsignedError("document is not byte-identical to envelope.payload");
  }
  return {
    payload,
    type: textOf(envelope["payloadType"], "envelope.payloadType"),
    keyId: textOf(signature["keyid"], "envelope.signatures[0].keyid"),
    signature: decodeBase64(signature["sig"], "envelope.signatures[0].sig"),
  };
}

function parseCarrier(bytes: Uint8Array) {
  if (bytes.length > maxCarrierBytes)
    throw unsignedError("it has more than 3 MiB");
  try {
    const text = strictUtf8.decode(bytes);
    return { text, value: parseJson(text) };
  } catch {
    // Omit the parser's error, which would quote the file's contents.
    throw unsignedError(
      "expected a signed module manifest, as `manifest sign` writes it, got invalid JSON",
    );
  }
}

/**
 * Whether the signed file's `document` field is byte-identical to the DSSE payload. The payload
 * cannot match inside a string, where its quotes would be escaped. Replacing the match with `null`
 * must make `document` null.
 */
function isDocument(text: string, payload: Buffer): boolean {
  const document = payload.toString();
  if (!document.startsWith("{") || !text.includes(document)) return false;
  const without = JSON.parse(text.replace(document, () => "null")) as {
    readonly document: unknown;
  };
  return without.document === null;
}

function members(
  value: JsonValue | undefined,
  path: string,
  names: readonly string[],
): JsonObject {
  if (value === undefined || !isJsonObject(value))
    throw unsignedError(`${path}: expected an object`);
  const found = Object.keys(value);
  const isExact =
    found.length === names.length &&
    names.every((name) => Object.hasOwn(value, name));
  if (!isExact)
    throw unsignedError(
      `${path}: expected exactly the fields ${names.join(", ")}`,
    );
  return value;
}

function textOf(value: JsonValue | undefined, path: string): string {
  if (typeof value === "string") return value;
  throw unsignedError(`${path}: expected a string`);
}

/** Accepts standard or URL-safe base64, with padding. */
function decodeBase64(value: JsonValue | undefined, path: string): Buffer {
  const text = textOf(value, path);
  const standard = /[+/]/u.test(text)
    ? text
    : text.replaceAll("-", "+").replaceAll("_", "/");
  const bytes = fromBase64(standard);
  if (bytes !== null) return bytes;
  throw unsignedError(`${path}: expected base64`);
}

/** Ed25519 takes no separate hash algorithm. */
function algorithmOf({ asymmetricKeyType }: KeyObject): "sha256" | null {
  return asymmetricKeyType === "ed25519" ? null : "sha256";
}

function unsignedError(message: string): PresenceError {
  return new PresenceError("unsigned", message);
}
