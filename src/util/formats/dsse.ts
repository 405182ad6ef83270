import { isJsonObject, type JsonValue, member } from "./json.js";

/** DSSE envelopes (https://github.com/secure-systems-lab/dsse) with exactly one signature. */

/** The decoded contents of an envelope. */
export interface Envelope {
  readonly payloadType: string;
  readonly payload: Buffer;
  readonly signature: Buffer;
}

/**
 * Returns null if `value` is not an envelope, has another payload type, or has several signatures.
 */
export function readEnvelope(
  value: JsonValue,
  payloadType: string,
): Envelope | null {
  if (!isJsonObject(value) || member(value, "payloadType") !== payloadType)
    return null;
  const payload = fromBase64(member(value, "payload"));
  const signatures = member(value, "signatures");
  const [only, ...others] = Array.isArray(signatures)
    ? (signatures as readonly JsonValue[])
    : [];
  const signature = isJsonObject(only) ? fromBase64(member(only, "sig")) : null;
  return payload !== null && signature !== null && others.length === 0
    ? { payloadType, payload, signature }
    : null;
}

/** Serializes an envelope as JSON. */
export function writeEnvelope({
  payload,
  payloadType,
  signature,
}: Envelope): string {
  return JSON.stringify({
    payload: payload.toString("base64"),
    payloadType,
    signatures: [{ sig: signature.toString("base64") }],
  });
}

/** Returns the DSSE pre-authentication encoding (PAE), which is what the signature covers. */
export function signedBytes({
  payload,
  payloadType,
}: Pick<Envelope, "payload" | "payloadType">): Buffer {
  const typeBytes = Buffer.byteLength(payloadType);
  const head = `DSSEv1 ${typeBytes} ${payloadType} ${payload.length} `;
  return Buffer.concat([Buffer.from(head), payload]);
}

/**
 * Decodes canonical base64, or returns null. Node's decoder is lenient, which would let different
 * strings decode to the same bytes.
 */
export function fromBase64(value: JsonValue): Buffer | null {
  if (typeof value !== "string") return null;
  const bytes = Buffer.from(value, "base64");
  return bytes.toString("base64") === value ? bytes : null;
}
