import type { X509Certificate } from "node:crypto";

/** Whether `nowMs` is within a certificate's validity period, or up to `earlyMs` before it. */
export function isWithinDates(
  { validFrom, validTo }: X509Certificate,
  nowMs: number,
  earlyMs = 0,
): boolean {
  // An unparsable date is NaN, so the comparison is false.
  return (
    Date.parse(validFrom) - earlyMs <= nowMs && nowMs <= Date.parse(validTo)
  );
}

/** The certificate's notBefore date in ISO 8601. */
export function notBeforeOf({ validFrom }: X509Certificate): string {
  return isoDate(validFrom);
}

/** The certificate's notAfter date in ISO 8601. */
export function notAfterOf({ validTo }: X509Certificate): string {
  return isoDate(validTo);
}

function isoDate(text: string): string {
  const atMs = Date.parse(text);
  // `toISOString` would throw for a year that JavaScript cannot parse.
  return Number.isNaN(atMs) ? text : new Date(atMs).toISOString();
}

/**
 * The DER size of a certificate's subject. Falls back to the whole certificate's size, so it never
 * underestimates.
 */
export function subjectBytes({ raw }: X509Certificate): number {
  const [certificate] = parseDerValues(raw);
  const [fields] = parseDerValues(certificate?.content);
  // After the optional version come serialNumber, signature, issuer, validity and subject.
  const subject = parseDerValues(fields?.content).filter(
    ({ tag }) => tag !== explicit0,
  )[4];
  return subject?.sizeBytes ?? raw.length;
}

/**
 * Whether a certificate is signed with MD5, SHA-1 or an older hash, which allows forgery by
 * collision. Parses the DER, because Node does not expose the PSS hash.
 */
export function hasWeakSignatureHash({ raw }: X509Certificate): boolean {
  const [certificate] = parseDerValues(raw);
  const [, algorithm] = parseDerValues(certificate?.content);
  const [name, parameters] = parseDerValues(algorithm?.content);
  if (name === undefined) return true;
  const oid = name.content.toString("hex");
  if (oid !== rsaPss) return weakAlgorithms.has(oid);
  const [first] = parseDerValues(parameters?.content);
  // The hash is the first PSS parameter. DER omits it when it is the default, SHA-1.
  return first?.tag !== explicit0;
}

const explicit0 = 0xa0;

/** DER-encoded object identifiers. */
const rsaPss = "2a864886f70d01010a";
const weakAlgorithms: ReadonlySet<string> = new Set([
  "2a864886f70d010102", // md2WithRSAEncryption
  "2a864886f70d010103", // md4WithRSAEncryption
  "2a864886f70d010104", // md5WithRSAEncryption
  "2a864886f70d010105", // sha1WithRSAEncryption
  "2b0e03021d", // sha1WithRSAEncryption (OIW identifier)
  "2a8648ce380403", // dsa-with-sha1
  "2a8648ce3d0401", // ecdsa-with-SHA1
]);

/** A DER tag-length-value element. */
interface DerValue {
  readonly tag: number;
  readonly content: Buffer;
  /** Includes the tag and length bytes. */
  readonly sizeBytes: number;
}

/**
 * Parses consecutive DER values. Returns an empty list if the bytes are malformed or use an
 * encoding that X.509 does not use.
 */
function parseDerValues(bytes: Buffer = Buffer.alloc(0)): readonly DerValue[] {
  const values: DerValue[] = [];
  let at = 0;
  while (at < bytes.length) {
    const value = parseDerValue(bytes, at);
    if (value === null) return [];
    values.push(value);
    at += value.sizeBytes;
  }
  return values;
}

const longForm = 0x80;
const maxLengthBytes = 4;

function parseDerValue(bytes: Buffer, at: number): DerValue | null {
  const [tag, first] = bytes.subarray(at, at + 2);
  if (tag === undefined || first === undefined) return null;
  const lengthBytes = first < longForm ? 0 : first - longForm;
  // A long form with zero length bytes is BER's indefinite length, which DER forbids.
  if (first === longForm || lengthBytes > maxLengthBytes) return null;
  const contentAt = at + 2 + lengthBytes;
  if (contentAt > bytes.length) return null;
  const length =
    lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes);
  const content = bytes.subarray(contentAt, contentAt + length);
  if (content.length < length) return null;
  return { tag, content, sizeBytes: contentAt - at + length };
}
