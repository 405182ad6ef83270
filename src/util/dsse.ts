import { isJsonObject, type JsonValue, member } from "./json.js";

/** Envelopes of signed bytes, as https://github.com/secure-systems-lab/dsse has them, with one signature. */

/** What an envelope has in it. */
export interface Envelope {
  readonly payloadType: string;
  readonly payload: Buffer;
  readonly signature: Buffer;
}

/** Null when it is none, has another type of payload, or more than one signature. */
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

/** The JSON of an envelope. */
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

/** The bytes that are signed: the type and the payload, each with its length. */
export function signedBytes({
  payload,
  payloadType,
}: Pick<Envelope, "payload" | "payloadType">): Buffer {
  const typeBytes = Buffer.byteLength(payloadType);
  const head = `DSSEv1 ${typeBytes} ${payloadType} ${payload.length} `;
  return Buffer.concat([Buffer.from(head), payload]);
}

/** Null for what Node would read all the same: other text must not mean the same bytes. */
export function fromBase64(value: JsonValue): Buffer | null {
  if (typeof value !== "string") return null;
  const bytes = Buffer.from(value, "base64");
  return bytes.toString("base64") === value ? bytes : null;
}
