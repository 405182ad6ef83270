import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

/** A PEM-encoded certificate and key. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** Creates CAs and the certificates that they issue. */
export interface CertificateAuthorities {
  /** Creates a CA and returns its certificate. */
  authority(name: string, issuer?: string): string;
  /**
   * Returns an expired certificate with the name and key of a CA, or of the latest leaf if `name`
   * is null.
   */
  expired(name: string | null, issuer: string): string;
  /** @param altNames in OpenSSL syntax: `DNS:localhost,IP:127.0.0.1` */
  leaf(options: { authority: string; altNames: string }): KeyPair;
  remove(): void;
}

const CA_CONFIG = `
[ca]
default_ca = test
[test]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
copy_extensions = copy
policy = any
[any]
commonName = supplied
`;

export function createCertificateAuthorities(): CertificateAuthorities {
  const directory = mkdtempSync(path.join(tmpdir(), "function-wasm-ca-"));
  let leaves = 0;

  function create(name: string, ...options: string[]): KeyPair {
    execFileSync(
      "openssl",
      [
        ...["req", "-x509", "-nodes", "-newkey", "ec"],
        ...["-pkeyopt", "ec_paramgen_curve:prime256v1"],
        ...["-days", "2", "-subj", `/CN=${name}`],
        ...["-keyout", `${name}.key`, "-out", `${name}.crt`],
        ...options,
      ],
      { cwd: directory, stdio: "pipe" },
    );
    const read = (extension: string) =>
      readFileSync(path.join(directory, `${name}.${extension}`), "utf8");
    return { cert: read("crt"), key: read("key") };
  }

  return {
    authority: (name, issuer) =>
      create(
        name,
        ...(issuer === undefined
          ? []
          : ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`]),
      ).cert,
    expired(name, issuer) {
      const subject = name ?? `leaf${leaves}`;
      const openssl = (...args: string[]) =>
        execFileSync("openssl", args, {
          cwd: directory,
          stdio: "pipe",
          encoding: "utf8",
        });
      writeFileSync(path.join(directory, "ca.cnf"), CA_CONFIG);
      writeFileSync(path.join(directory, "index"), "");
      openssl(
        ...["x509", "-x509toreq", "-copy_extensions", "copyall", "-out", "csr"],
        ...["-in", `${subject}.crt`, "-key", `${subject}.key`],
      );
      return openssl(
        ...["ca", "-batch", "-notext", "-config", "ca.cnf", "-in", "csr"],
        ...["-cert", `${issuer}.crt`, "-keyfile", `${issuer}.key`],
        ...["-startdate", "200101000000Z", "-enddate", "200102000000Z"],
      );
    },
    leaf: ({ authority, altNames }) =>
      create(
        `leaf${(leaves += 1)}`,
        ...["-CA", `${authority}.crt`, "-CAkey", `${authority}.key`],
        ...["-addext", `subjectAltName=${altNames}`],
        ...["-addext", "basicConstraints=critical,CA:FALSE"],
      ),
    remove: () => rmSync(directory, { recursive: true }),
  };
}
