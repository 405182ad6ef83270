import { type KeyObject, sign, verify } from "node:crypto";

import { quoted } from "../../common/errors.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/json.js";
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
import { fromBase64, signedBytes } from "../../util/dsse.js";

/** A manifest that somebody signed whose key is pinned. */
export interface VerifiedManifest {
  readonly manifest: SignedManifest;
  /** Of its canonical bytes; never of the signature, which has a twin. */
  readonly digest: Digest;
  readonly keyId: string;
}

const payloadType = "application/vnd.codefly.module-manifest+json";
const maxCarrierBytes = 3 * 1024 * 1024;
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Signs a manifest.
 * @returns the carrier, on one line that is not ended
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
 * Finds out what a carrier says, and who said it. Until its signature holds nothing is read but JSON.
 * @throws PresenceError unsigned, schema, invalid, not-canonical, wrong-domain; no message has anything
 *   of a payload or a signature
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
    throw unsigned(
      `envelope.payloadType: expected ${payloadType}, got ${quoted(type)}`,
    );
  }
  const key = keys.get(keyId);
  if (key === undefined)
    throw unsigned(`the key ${quoted(keyId)} is not pinned`);
  const isGenuine = verify(
    algorithmOf(key.publicKey),
    signedBytes({ payload, payloadType }),
    key.publicKey,
    signature,
  );
  if (!isGenuine)
    throw unsigned(`the signature is not that of the key ${quoted(keyId)}`);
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
 * What a carrier says that this host has verified before, and kept: whose keys are pinned now does not
 * matter.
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
  // Says what is wrong in the words that everybody knows, and takes generations beyond 2^53.
  const manifest = readSignedManifest(payload);
  if (!canonicalBytes(manifest).equals(payload)) {
    throw new PresenceError(
      "not-canonical",
      "the signature is genuine, and what it covers is not the canonical form: sign what `manifest canonical` writes",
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
    throw unsigned("envelope.signatures: expected exactly one");
  const [only] = signatures as readonly JsonValue[];
  const signature = members(only, "envelope.signatures[0]", ["keyid", "sig"]);
  const payload = decodeBase64(envelope["payload"], "envelope.payload");
  if (!isDocument(text, payload)) {
    throw unsigned("document is not, byte for byte, what envelope.payload has");
  }
  return {
    payload,
    type: textOf(envelope["payloadType"], "envelope.payloadType"),
    keyId: textOf(signature["keyid"], "envelope.signatures[0].keyid"),
    signature: decodeBase64(signature["sig"], "envelope.signatures[0].sig"),
  };
}

function parseCarrier(bytes: Uint8Array) {
  if (bytes.length > maxCarrierBytes) throw unsigned("it has more than 3 MiB");
  try {
    const text = strictUtf8.decode(bytes);
    return { text, value: parseJson(text) };
  } catch {
    // Why is not said: it would quote what is there.
    throw unsigned(
      "expected a signed module manifest, as `manifest sign` writes it, got no JSON",
    );
  }
}

/**
 * Whether the payload's text stands in the carrier as its `document`: inside a string its quotes would
 * be escaped, and with `null` in its place the document must be that.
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
    throw unsigned(`${path}: expected an object`);
  const found = Object.keys(value);
  const isExact =
    found.length === names.length &&
    names.every((name) => Object.hasOwn(value, name));
  if (!isExact)
    throw unsigned(`${path}: expected exactly the fields ${names.join(", ")}`);
  return value;
}

function textOf(value: JsonValue | undefined, path: string): string {
  if (typeof value === "string") return value;
  throw unsigned(`${path}: expected a string`);
}

/** Standard or for URLs, with its padding. */
function decodeBase64(value: JsonValue | undefined, path: string): Buffer {
  const text = textOf(value, path);
  const standard = /[+/]/u.test(text)
    ? text
    : text.replaceAll("-", "+").replaceAll("_", "/");
  const bytes = fromBase64(standard);
  if (bytes !== null) return bytes;
  throw unsigned(`${path}: expected base64`);
}

/** Ed25519 hashes by itself. */
function algorithmOf({ asymmetricKeyType }: KeyObject): "sha256" | null {
  return asymmetricKeyType === "ed25519" ? null : "sha256";
}

function unsigned(message: string): PresenceError {
  return new PresenceError("unsigned", message);
}
