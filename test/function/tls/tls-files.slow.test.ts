import { execFileSync } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { FunctionError } from "../../../src/function/error.js";
import {
  parseTlsIdentity,
  readTlsFiles,
} from "../../../src/function/tls/tls-files.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";

/**
 * The longest organizational unit (OU) that OpenSSL allows. A subject takes 75 bytes per OU, plus 6
 * bytes of overhead.
 */
const unit = "u".repeat(64);
const noKey =
  /^tls\.key of .*: expected an unencrypted private key in PEM \(error:.*\)$/;

const maker = createCertificateMaker();
const made = (file: string) => join(maker.directory, file);
const directory = made("certs");
const at = (file: string) => join(directory, file);

describe.skipIf(missingTool("openssl"))("function/tls/tls-files", () => {
  beforeAll(() => {
    maker.authority("ca");
    maker.authority("second");
    for (const name of ["server", "other"]) {
      maker.leaf({ name, authority: "ca", usage: "serverAuth" });
    }
    const rest = [
      { name: "not-yet", from: "20980101", to: "20990101" },
      { name: "january-2040", from: "20400101", to: "20400131" },
      { name: "old-ca", isAuthority: true, to: "20210101" },
      { name: "of-2040", isAuthority: true, to: "20500101" },
    ];
    for (const leaf of rest) {
      maker.leaf({ authority: "ca", usage: "serverAuth", ...leaf });
    }
    maker.authority("long-name", { subject: `/OU=${unit}`.repeat(150) });
    execFileSync(
      "openssl",
      [
        "req",
        "-x509",
        "-newkey",
        "rsa:512",
        "-nodes",
        "-subj",
        "/CN=a",
        "-keyout",
        "weak.key",
        "-out",
        "weak.crt",
      ],
      { cwd: maker.directory, stdio: "pipe" },
    );
  });
  afterAll(() => maker.remove());

  beforeEach(() => {
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory);
    copyFileSync(made("server.crt"), at("tls.crt"));
    copyFileSync(made("server.key"), at("tls.key"));
    writeFileSync(
      at("ca.crt"),
      `# ours\n${readFileSync(made("ca.crt"), "utf8")}\n# the next\n${readFileSync(made("second.crt"), "utf8")}`,
    );
  });

  const read = async (nowMs = Date.now()) =>
    parseTlsIdentity(await readTlsFiles(directory), nowMs);

  const copyLeaf = (name: string) => {
    copyFileSync(made(`${name}.crt`), at("tls.crt"));
    copyFileSync(made(`${name}.key`), at("tls.key"));
  };

  const writeAuthorities = (...names: string[]) => {
    const bundle = names.map((name) => readFileSync(made(`${name}.crt`)));
    writeFileSync(at("ca.crt"), Buffer.concat(bundle));
  };

  it("reads the leaf and every CA", async () => {
    const identity = await read();

    expect(identity.leaf.toString()).toBe(
      readFileSync(made("server.crt"), "utf8"),
    );
    expect(identity.clientAuthorities.map(String)).toEqual([
      readFileSync(made("ca.crt"), "utf8"),
      readFileSync(made("second.crt"), "utf8"),
    ]);
  });

  it("reads UTF-16 files and files with a byte order mark", async () => {
    const before = await readTlsFiles(directory);
    for (const name of ["tls.crt", "tls.key", "ca.crt"]) {
      const text = readFileSync(at(name), "utf8");
      writeFileSync(at(name), `\uFEFF${text}`, "utf16le");
    }

    expect((await readTlsFiles(directory)).fingerprint).toBe(
      before.fingerprint,
    );
    expect((await read()).clientAuthorities).toHaveLength(2);

    copyFileSync(made("server.key"), at("tls.key"));
    const certificate = readFileSync(made("server.crt"), "utf8");
    writeFileSync(at("tls.crt"), `\uFEFF${certificate}`);
    expect((await read()).leaf.toString()).toBe(certificate);
  });

  it.each(["tls.crt", "tls.key", "ca.crt"])(
    "changes the fingerprint when %s changes",
    async (name) => {
      const before = await readTlsFiles(directory);
      const again = await readTlsFiles(directory);

      appendFileSync(at(name), "\n");

      expect(again.fingerprint).toBe(before.fingerprint);
      expect((await readTlsFiles(directory)).fingerprint).not.toBe(
        before.fingerprint,
      );
    },
  );

  it.each([
    {
      name: "a missing file",
      change: () => rmSync(at("tls.crt")),
      want: "cannot read tls.crt of --tls-certs-dir (TLS_SERVER_CERTS_DIR): ENOENT",
    },
    {
      name: "a directory",
      change: () => {
        rmSync(at("ca.crt"));
        mkdirSync(at("ca.crt"));
      },
      want: /^cannot read ca\.crt .*: expected a regular file$/,
    },
    {
      name: "a FIFO without a writer",
      change: () => {
        rmSync(at("tls.key"));
        execFileSync("mkfifo", [at("tls.key")]);
      },
      want: /^cannot read tls\.key .*: expected a regular file$/,
    },
    {
      name: "a file over 1 MiB",
      change: () => truncateSync(at("ca.crt"), 1024 * 1024 + 1),
      want: /^cannot read ca\.crt .* 1048576 bytes, got 1048577$/,
    },
    {
      name: "no certificate in tls.crt",
      change: () => writeFileSync(at("tls.crt"), "no"),
      want: /^tls\.crt of .*: expected a certificate in PEM \(error:.*\)$/,
    },
    {
      name: "a certificate in DER in tls.crt",
      change: () =>
        writeFileSync(
          at("tls.crt"),
          new X509Certificate(readFileSync(at("tls.crt"))).raw,
        ),
      want: /^tls\.crt of .*: expected certificates in PEM that OpenSSL accepts \(error:.*no start line\)$/,
    },
    {
      name: "a truncated chain in tls.crt",
      change: () =>
        appendFileSync(
          at("tls.crt"),
          readFileSync(made("ca.crt")).subarray(0, 400),
        ),
      want: /^tls\.crt of .* OpenSSL accepts \(error:.*\)$/,
    },
    {
      name: "no key in tls.key",
      change: () => writeFileSync(at("tls.key"), "no"),
      want: noKey,
    },
    {
      name: "an empty tls.key",
      change: () => writeFileSync(at("tls.key"), ""),
      want: noKey,
    },
    {
      name: "an encrypted key",
      change: () =>
        writeFileSync(
          at("tls.key"),
          createPrivateKey(readFileSync(at("tls.key"))).export({
            type: "pkcs8",
            format: "pem",
            cipher: "aes-256-cbc",
            passphrase: "secret",
          }),
        ),
      want: noKey,
    },
    {
      name: "a key in DER",
      change: () =>
        writeFileSync(
          at("tls.key"),
          createPrivateKey(readFileSync(at("tls.key"))).export({
            type: "pkcs8",
            format: "der",
          }),
        ),
      want: noKey,
    },
    {
      name: "a key that is too short for OpenSSL",
      change: () => {
        copyLeaf("weak");
      },
      want: /^tls\.crt of .* OpenSSL accepts \(.*ee key too small\)$/,
    },
    {
      name: "a broken certificate in ca.crt",
      change: () =>
        writeFileSync(
          at("ca.crt"),
          "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
        ),
      want: /^ca\.crt of .*: expected certificates in PEM \(error:.*\)$/,
    },
    {
      name: "a certificate that is not valid yet",
      change: () => copyLeaf("not-yet"),
      want: /^tls\.crt of .* valid now, .* 2098-01-01T00:00:00\.000Z to 2099-\S+Z$/,
    },
  ])("refuses $name", async ({ change, want }) => {
    change();

    const refused = read();

    await expect(refused).rejects.toThrow(FunctionError);
    await expect(refused).rejects.toThrow(want);
    await expect(refused).rejects.toThrow(
      "--tls-certs-dir (TLS_SERVER_CERTS_DIR): ",
    );
    await expect(refused).rejects.not.toThrow("PRIVATE KEY");
  });

  it.each([
    {
      name: "accepts tls.crt at its notAfter time",
      nowMs: Date.UTC(2040, 0, 31),
      isGood: true,
    },
    {
      name: "refuses tls.crt after its notAfter time",
      nowMs: Date.UTC(2040, 0, 31) + 1,
      isGood: false,
    },
    {
      name: "accepts tls.crt 5 minutes before its notBefore time",
      nowMs: Date.UTC(2040, 0, 1) - 300_000,
      isGood: true,
    },
    {
      name: "refuses tls.crt more than 5 minutes before its notBefore time",
      nowMs: Date.UTC(2040, 0, 1) - 300_001,
      isGood: false,
    },
  ])("$name", async ({ nowMs, isGood }) => {
    copyLeaf("january-2040");
    writeAuthorities("of-2040");

    const reading = read(nowMs);

    await (isGood
      ? expect(reading).resolves.toBeDefined()
      : expect(reading).rejects.toThrow(/^tls\.crt of .* valid now/));
  });

  it.each([
    { name: "an expired CA", names: ["old-ca", "ca"] },
    { name: "a non-CA certificate", names: ["server", "ca"] },
    {
      name: "56,358 bytes of CA subjects",
      names: ["ca", ...new Array<string>(5).fill("long-name")],
    },
  ])("accepts $name in ca.crt alongside a valid CA", async ({ names }) => {
    writeAuthorities(...names);

    expect((await read()).clientAuthorities).toHaveLength(names.length);
  });
});
