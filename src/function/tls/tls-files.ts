import { createHash, createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import { createSecureContext } from "node:tls";

import { readBoundedFile } from "../../util/bounded-file.js";
import { errorText } from "../../common/errors.js";
import { certificatesIn, readPem } from "../../util/formats/pem.js";
import { asUtf8 } from "../../util/formats/utf8.js";
import { FunctionError } from "../error.js";
import {
  isWithinDates,
  notAfterOf,
  notBeforeOf,
  subjectBytes,
} from "./certificate.js";

/**
 * The server's certificate and key, and the CAs that it trusts for clients. They are always
 * replaced together.
 */
export interface TlsIdentity {
  /** PEM. */
  readonly certificate: Buffer;
  /** PEM. */
  readonly privateKey: Buffer;
  /** The first certificate in `certificate`. */
  readonly leaf: X509Certificate;
  readonly clientAuthorities: readonly X509Certificate[];
}

/** The unparsed contents of the three files, converted to UTF-8. */
export interface TlsFiles {
  readonly directory: string;
  readonly certificate: Buffer;
  readonly privateKey: Buffer;
  readonly authorities: Buffer;
  /** A hash of the contents, for detecting changes. */
  readonly fingerprint: string;
}

/** A certificate has a few KB, so this fits a hundred CAs. */
const maxFileBytes = 1024 * 1024;

/**
 * Reads `tls.crt`, `tls.key` and `ca.crt` from `directory`, without validating them.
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
 * Parses the files, and checks that they are usable at `nowMs`.
 * @throws FunctionError start-refused
 */
export function parseTlsIdentity(files: TlsFiles, nowMs: number): TlsIdentity {
  const { directory, certificate, privateKey } = files;
  const leaf = parseOrRefuse("tls.crt", "expected a certificate in PEM", () => {
    return new X509Certificate(certificate);
  });
  const key = parseOrRefuse(
    "tls.key",
    "expected an unencrypted private key in PEM",
    () => createPrivateKey(privateKey),
  );
  if (!leaf.checkPrivateKey(key)) {
    throw startupError(
      `--tls-certs-dir (TLS_SERVER_CERTS_DIR): ${directory}: tls.key is not the key of tls.crt`,
    );
  }
  // Detect what OpenSSL would refuse, such as a short key, at load time instead of on each
  // connection.
  parseOrRefuse(
    "tls.crt",
    "expected certificates in PEM that OpenSSL accepts",
    () => createSecureContext({ cert: certificate, key: privateKey }),
  );
  const clientAuthorities = parseAuthorities(files.authorities);
  refuseUnusable(leaf, clientAuthorities, nowMs);
  return { certificate, privateKey, leaf, clientAuthorities };
}

function parseAuthorities(pem: Buffer): readonly X509Certificate[] {
  const bundle = readPem(pem.toString());
  const blocks = certificatesIn(bundle);
  // A truncated file must not be mistaken for a shorter list.
  if (bundle.damaged.includes("CERTIFICATE")) {
    throw fileError(
      "ca.crt",
      "expected complete certificates in PEM, got a truncated or damaged one",
    );
  }
  if (blocks.length === 0) {
    throw fileError("ca.crt", "expected certificates in PEM, got none");
  }
  return parseOrRefuse("ca.crt", "expected certificates in PEM", () =>
    blocks.map((block) => new X509Certificate(block)),
  );
}

/** Clock skew tolerance, because the clock of a new certificate's issuer may be ahead of ours. */
const clockSkewMs = 300_000;

/**
 * The server sends the subjects of all CAs in every handshake. Go reads handshake messages of at
 * most 65,536 bytes and OpenSSL writes lists of at most 65,535, so a longer list fails every
 * handshake.
 */
const maxSubjectBytes = 60_000;

/** Size of the length prefix of each CA subject in the handshake. */
const lengthBytes = 2;

/** Refuses well-formed certificates with which no client could connect. */
function refuseUnusable(
  leaf: X509Certificate,
  clientAuthorities: readonly X509Certificate[],
  nowMs: number,
): void {
  const isValid = (certificate: X509Certificate) =>
    isWithinDates(certificate, nowMs, clockSkewMs);
  if (!isValid(leaf)) {
    throw fileError(
      "tls.crt",
      `expected a certificate that is valid now, got one from ${notBeforeOf(leaf)} to ${notAfterOf(leaf)}`,
    );
  }
  const authorities = clientAuthorities.filter(({ ca }) => ca);
  const [first] = authorities;
  if (first === undefined) {
    throw fileError(
      "ca.crt",
      `expected a CA certificate (CA:TRUE), got ${clientAuthorities.length} without CA:TRUE`,
    );
  }
  if (!authorities.some(isValid)) {
    throw fileError(
      "ca.crt",
      `expected a CA that is valid now, got none among ${authorities.length}; the first is valid from ${notBeforeOf(first)} to ${notAfterOf(first)}`,
    );
  }
  const namesBytes = clientAuthorities
    .map((authority) => subjectBytes(authority) + lengthBytes)
    .reduce((sum, bytes) => sum + bytes, 0);
  if (namesBytes > maxSubjectBytes) {
    throw fileError(
      "ca.crt",
      `expected CA subjects of at most ${maxSubjectBytes} bytes in total, got ${namesBytes} bytes in ${clientAuthorities.length} certificates`,
    );
  }
}

async function readBounded(directory: string, name: string): Promise<Buffer> {
  try {
    return asUtf8(await readBoundedFile(join(directory, name), maxFileBytes));
  } catch (cause) {
    throw startupError(
      `cannot read ${name} of --tls-certs-dir (TLS_SERVER_CERTS_DIR): ${errorText(cause)}`,
      cause,
    );
  }
}

function parseOrRefuse<T>(name: string, expected: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    // OpenSSL's message describes only a decoder step, so add what was expected.
    throw fileError(name, `${expected} (${errorText(cause)})`, cause);
  }
}

function fileError(
  name: string,
  reason: string,
  cause?: unknown,
): FunctionError {
  return startupError(
    `${name} of --tls-certs-dir (TLS_SERVER_CERTS_DIR): ${reason}`,
    cause,
  );
}

function startupError(message: string, cause?: unknown): FunctionError {
  return new FunctionError("start-refused", message, { cause });
}
