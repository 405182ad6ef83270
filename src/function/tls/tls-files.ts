import { createHash, createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import { createSecureContext } from "node:tls";

import { readBoundedFile } from "../../util/bounded-file.js";
import { errorText } from "../../common/errors.js";
import { asUtf8 } from "../../util/utf8.js";
import { FunctionError } from "../error.js";
import {
  isWithinDates,
  notAfterOf,
  notBeforeOf,
  subjectBytes,
} from "./certificate.js";

/** What the server shows of itself, and whose clients it accepts: one set, never mixed with another. */
export interface TlsIdentity {
  /** PEM. */
  readonly certificate: Buffer;
  /** PEM. */
  readonly privateKey: Buffer;
  /** The first certificate of `certificate`. */
  readonly leaf: X509Certificate;
  readonly clientAuthorities: readonly X509Certificate[];
}

/** The three files of a directory as they were found, in UTF-8. */
export interface TlsFiles {
  readonly directory: string;
  readonly certificate: Buffer;
  readonly privateKey: Buffer;
  readonly authorities: Buffer;
  /** Equal for files with the same bytes. */
  readonly fingerprint: string;
}

/** A certificate takes some KB; a hundred authorities fit. */
const maxFileBytes = 1024 * 1024;

/**
 * Reads `tls.crt`, `tls.key` and `ca.crt` of `directory`, whatever they hold.
 * @throws FunctionError start-refused
 */
export async function readTlsFiles(directory: string): Promise<TlsFiles> {
  const certificate = await readBounded(directory, "tls.crt");
  const privateKey = await readBounded(directory, "tls.key");
  const authorities = await readBounded(directory, "ca.crt");
  const fingerprint = [certificate, privateKey, authorities]
    .map((bytes) => createHash("sha256").update(bytes).digest("hex"))
    .join();
  return { directory, certificate, privateKey, authorities, fingerprint };
}

/**
 * What the files say, when all of it can be used at `nowMs`.
 * @throws FunctionError start-refused
 */
export function parseTlsIdentity(files: TlsFiles, nowMs: number): TlsIdentity {
  const { directory, certificate, privateKey } = files;
  const leaf = parsed("tls.crt", "expected a certificate in PEM", () => {
    return new X509Certificate(certificate);
  });
  const key = parsed(
    "tls.key",
    "expected an unencrypted private key in PEM",
    () => createPrivateKey(privateKey),
  );
  if (!leaf.checkPrivateKey(key)) {
    throw refused(
      `--tls-certs-dir (TLS_SERVER_CERTS_DIR): ${directory}: tls.key is not the key of tls.crt`,
    );
  }
  // What OpenSSL would not serve, such as a key that is too short, shows here and not per connection.
  parsed("tls.crt", "expected certificates in PEM that OpenSSL serves", () =>
    createSecureContext({ cert: certificate, key: privateKey }),
  );
  const clientAuthorities = parseAuthorities(files.authorities);
  refuseUnusable(leaf, clientAuthorities, nowMs);
  return { certificate, privateKey, leaf, clientAuthorities };
}

function parseAuthorities(pem: Buffer): readonly X509Certificate[] {
  const blocks = splitPem(pem);
  if (blocks === null) {
    throw refusedFile(
      "ca.crt",
      "expected complete certificates in PEM, got a truncated one",
    );
  }
  if (blocks.length === 0) {
    throw refusedFile("ca.crt", "expected certificates in PEM, got none");
  }
  return parsed("ca.crt", "expected certificates in PEM", () =>
    blocks.map((block) => new X509Certificate(block)),
  );
}

/** Whoever made the certificate just now may have a clock that is ahead of ours. */
const clockSkewMs = 300_000;

/**
 * A server names all its authorities to every client. Go reads no handshake message of more than
 * 65,536 bytes, and OpenSSL writes no longer list than 65,535: every handshake would fail.
 */
const maxSubjectBytes = 60_000;

/** Before each name there is its length. */
const lengthBytes = 2;

/** Refuses a set of certificates with which no client could come in, though its files are all in order. */
function refuseUnusable(
  leaf: X509Certificate,
  clientAuthorities: readonly X509Certificate[],
  nowMs: number,
): void {
  const isValid = (certificate: X509Certificate) =>
    isWithinDates(certificate, nowMs, clockSkewMs);
  if (!isValid(leaf)) {
    throw refusedFile(
      "tls.crt",
      `expected a certificate that is valid now, got one from ${notBeforeOf(leaf)} to ${notAfterOf(leaf)}`,
    );
  }
  const authorities = clientAuthorities.filter(({ ca }) => ca);
  const [first] = authorities;
  if (first === undefined) {
    throw refusedFile(
      "ca.crt",
      `expected a CA certificate (CA:TRUE), got ${clientAuthorities.length} of others`,
    );
  }
  if (!authorities.some(isValid)) {
    throw refusedFile(
      "ca.crt",
      `expected an authority that is valid now, got ${authorities.length}, the first from ${notBeforeOf(first)} to ${notAfterOf(first)}`,
    );
  }
  const namesBytes = clientAuthorities
    .map((authority) => subjectBytes(authority) + lengthBytes)
    .reduce((sum, bytes) => sum + bytes, 0);
  if (namesBytes > maxSubjectBytes) {
    throw refusedFile(
      "ca.crt",
      `expected authorities whose subjects take at most ${maxSubjectBytes} bytes together, got ${namesBytes} in ${clientAuthorities.length}`,
    );
  }
}

async function readBounded(directory: string, name: string): Promise<Buffer> {
  try {
    return asUtf8(await readBoundedFile(join(directory, name), maxFileBytes));
  } catch (cause) {
    throw refused(
      `cannot read ${name} of --tls-certs-dir (TLS_SERVER_CERTS_DIR): ${errorText(cause)}`,
      cause,
    );
  }
}

function parsed<T>(name: string, expected: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    // OpenSSL's words alone say what its decoder did, and not what is wrong.
    throw refusedFile(name, `${expected} (${errorText(cause)})`, cause);
  }
}

const blockStart = "-----BEGIN CERTIFICATE-----";

/**
 * A PEM file may hold several certificates; only the first of them would be read as one.
 * Null = one has no end: half a file must not pass for a shorter list.
 */
function splitPem(pem: Buffer): string[] | null {
  const text = pem.toString("latin1");
  const block = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
  const blocks = text.match(block) ?? [];
  return blocks.length === text.split(blockStart).length - 1 ? blocks : null;
}

function refusedFile(
  name: string,
  reason: string,
  cause?: unknown,
): FunctionError {
  return refused(
    `${name} of --tls-certs-dir (TLS_SERVER_CERTS_DIR): ${reason}`,
    cause,
  );
}

function refused(message: string, cause?: unknown): FunctionError {
  return new FunctionError("start-refused", message, { cause });
}
