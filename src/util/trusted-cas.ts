import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import path from "node:path";
import tls, { type SecureContext } from "node:tls";

import { isOutOfFileDescriptors } from "../common/errors.js";
import type { Clock } from "../common/ports.js";
import { readBoundedFileSync } from "./bounded-file.js";
import { certificatesIn, readPem } from "./formats/pem.js";

type Environment = Readonly<Record<string, string | undefined>>;

/** The locations that Go's crypto/x509 reads on Linux. Only the first bundle that exists is used. */
const SYSTEM_BUNDLES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
const SYSTEM_DIRECTORIES = ["/etc/ssl/certs", "/etc/pki/tls/certs"];
const MAX_BUNDLE_BYTES = 8 * 1024 * 1024;

/**
 * A TLS client context that trusts Node's CAs, the system's, and those in `pem`. As in Go and curl,
 * each certificate is a trust anchor, even if it is not self-signed. Takes tens of milliseconds.
 * @throws Error if no file descriptor is free, so that no caller keeps an incomplete set of CAs
 */
export function createTrustContext(
  pem: string,
  env: Environment,
  clock: Clock,
): SecureContext {
  const builtIn = tls.getCACertificates();
  const known = new Set(builtIn.map(withoutWhitespace));
  const isNew = (certificate: string): boolean => {
    const key = withoutWhitespace(certificate);
    if (known.has(key)) return false;
    known.add(key);
    return true;
  };
  const added = [pem, ...readSystemBundles(env)].flatMap((bundle) =>
    preferCurrent(certificatesIn(readPem(bundle)).filter(isNew), clock.nowMs()),
  );
  return tls.createSecureContext({
    ca: [...builtIn, ...added],
    allowPartialTrustChain: true,
  });
}

/**
 * The paths at which an operator can change the default CAs: the system's bundle, and the files and
 * directories that environment variables name.
 */
export function configuredCaPaths(env: Environment): string[] {
  const {
    NODE_EXTRA_CA_CERTS = "",
    SSL_CERT_DIR = "",
    SSL_CERT_FILE = "",
  } = env;
  const directories = SSL_CERT_DIR.split(path.delimiter);
  return [
    NODE_EXTRA_CA_CERTS,
    ...(SSL_CERT_FILE ? [SSL_CERT_FILE] : SYSTEM_BUNDLES.filter(existsSync)),
    ...directories,
    ...directories.flatMap(filesIn),
  ].filter((name) => name !== "");
}

/** The content of each of the {@link configuredCaPaths}; empty if it is not a readable file. */
export function readConfiguredCas(env: Environment): Map<string, string> {
  return new Map(
    configuredCaPaths(env).map((file) => [file, readOrEmpty(file)]),
  );
}

/**
 * Drops expired certificates, because OpenSSL fails on an expired intermediate CA that it trusts,
 * even if the server sends the renewed one. If all have expired, they are kept, so that the error
 * reports the expiry.
 */
function preferCurrent(certificates: string[], nowMs: number): string[] {
  const current = certificates.filter((certificate) => {
    try {
      return Date.parse(new X509Certificate(certificate).validTo) > nowMs;
    } catch {
      return false;
    }
  });
  return current.length > 0 ? current : certificates;
}

function readSystemBundles(env: Environment): string[] {
  const { NODE_EXTRA_CA_CERTS, SSL_CERT_DIR, SSL_CERT_FILE } = env;
  const bundles = SSL_CERT_FILE ? [SSL_CERT_FILE] : SYSTEM_BUNDLES;
  const directories = SSL_CERT_DIR
    ? SSL_CERT_DIR.split(path.delimiter)
    : SYSTEM_DIRECTORIES;
  return [
    bundles.map(readOrEmpty).find((bundle) => bundle !== "") ?? "",
    ...directories.flatMap(filesIn).map(readOrEmpty),
    // Node ignores this variable in a context that lists its CAs.
    NODE_EXTRA_CA_CERTS ? readOrEmpty(NODE_EXTRA_CA_CERTS) : "",
  ];
}

function filesIn(directory: string): string[] {
  try {
    return readdirSync(directory).map((name) => path.join(directory, name));
  } catch (thrown) {
    if (isOutOfFileDescriptors(thrown)) throw thrown;
    return [];
  }
}

function readOrEmpty(file: string): string {
  try {
    return readBoundedFileSync(file, MAX_BUNDLE_BYTES).toString();
  } catch (thrown) {
    if (isOutOfFileDescriptors(thrown)) throw thrown;
    return "";
  }
}

export function withoutWhitespace(text: string): string {
  return text.replace(/\s+/gu, "");
}
