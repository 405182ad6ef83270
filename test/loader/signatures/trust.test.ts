import { generateKeyPairSync, type KeyObject } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";

import { LoaderError } from "../../../src/loader/index.js";
import { watchTrust, readTrust } from "../../../src/loader/signatures/trust.js";
import { recordingLogger } from "../../function/fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";

const p256 = generateKeyPairSync("ec", { namedCurve: "P-256" });
const p384 = generateKeyPairSync("ec", { namedCurve: "P-384" });
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const spki = (key: KeyObject) =>
  key.export({ type: "spki", format: "pem" }).toString();

let file: string;
beforeEach(() => {
  const dir = tempDir();
  file = join(dir, "cosign.pub");
});

const filesOf = () => ({ keys: { flag: "--cosign-key", file }, root: null });

async function refusalOf(content: string | Buffer): Promise<string> {
  writeFileSync(file, content);
  const thrown: unknown = await readTrust(filesOf()).catch(
    (error: unknown) => error,
  );
  expect(thrown).toBeInstanceOf(LoaderError);
  const { code, message } = thrown as LoaderError;
  expect(code).toBe("signature-trust-invalid");
  return message.replace(`cannot use --cosign-key ${file}: `, "");
}

describe("loader/signatures/trust", () => {
  it("reads keys of every supported type and ignores text between them", async () => {
    const pkcs1 = rsa.publicKey.export({ type: "pkcs1", format: "pem" });
    writeFileSync(
      file,
      `# release key\n${spki(p256.publicKey)}\n${spki(p384.publicKey)}${pkcs1.toString()}`,
    );

    const { keys, root } = await readTrust(filesOf());

    expect(root).toBeNull();
    expect(keys?.map(({ hash }) => hash)).toEqual([
      "sha256",
      "sha384",
      "sha256",
    ]);
    expect(
      [p256, p384, rsa].map(({ publicKey }, at) =>
        keys?.[at]?.publicKey.equals(publicKey),
      ),
    ).toEqual([true, true, true]);
  });

  it.each([
    ["CRLF", (pem: string) => pem.replaceAll("\n", "\r\n")],
    ["a byte order mark", (pem: string) => `\ufeff${pem}`],
    ["UTF-16", (pem: string) => Buffer.from(`\ufeff${pem}`, "utf16le")],
    ["indentation", (pem: string) => pem.replaceAll(/^/gmu, "\t  ")],
    ["no trailing newline", (pem: string) => pem.trimEnd()],
  ] as const)("reads a key with %s", async (_name, saved) => {
    writeFileSync(file, saved(spki(p256.publicKey)));

    const { keys } = await readTrust(filesOf());

    expect(keys?.[0]?.publicKey.equals(p256.publicKey)).toBe(true);
  });

  const expected =
    "expected public keys in PEM: ECDSA of P-256 or P-384, or RSA, got ";
  const ed25519 = generateKeyPairSync("ed25519");
  const small = generateKeyPairSync("rsa", { modulusLength: 1024 });
  const secret = p256.privateKey.export({ type: "pkcs8", format: "pem" });
  it.each([
    ["a private key", secret.toString(), "a private key"],
    [
      "a private key after a public key",
      `${spki(p256.publicKey)}${secret.toString()}`,
      "a private key",
    ],
    [
      "an encrypted cosign private key",
      "-----BEGIN ENCRYPTED SIGSTORE PRIVATE KEY-----\nc2VjcmV0\n-----END ENCRYPTED SIGSTORE PRIVATE KEY-----\n",
      "a private key",
    ],
    [
      "Ed25519",
      spki(ed25519.publicKey),
      "ed25519: P-256 is what `cosign generate-key-pair` makes",
    ],
    [
      "a short RSA key",
      spki(small.publicKey),
      "RSA of 1024 bits, where 2048 is the minimum",
    ],
    ["other text", "c2VjcmV0", "none"],
    [
      "a certificate",
      "-----BEGIN CERTIFICATE-----\nc2VjcmV0\n-----END CERTIFICATE-----",
      "a PEM block of type CERTIFICATE",
    ],
    [
      "a truncated key",
      spki(p256.publicKey).slice(0, 60),
      "a truncated or damaged PEM block",
    ],
    [
      "an invalid key",
      "-----BEGIN PUBLIC KEY-----\nc2VjcmV0\n-----END PUBLIC KEY-----",
      "a PEM block of type PUBLIC KEY that is not a valid key",
    ],
  ])("refuses %s without quoting its contents", async (_name, text, got) => {
    const refusal = await refusalOf(text);

    expect(refusal).toBe(expected + got);
    expect(refusal).not.toContain("c2VjcmV0");
  });

  it("refuses an empty file, a missing file, and key text given as the file name", async () => {
    expect(await refusalOf(" \n")).toBe("it is empty");
    rmSync(file);
    await expect(readTrust(filesOf())).rejects.toThrow(/ENOENT/u);
    file = secret.toString();
    await expect(readTrust(filesOf())).rejects.toThrow(
      /^cannot use --cosign-key: expected the name of a file, got the text of a key$/u,
    );
  });

  it("reloads the file, and keeps the last valid keys while it is invalid", async () => {
    writeFileSync(file, spki(p256.publicKey));
    const { lines, logger } = recordingLogger();
    const watch = vi.fn<(file: string, listener: () => void) => () => void>(
      () => () => undefined,
    );
    const trust = await watchTrust(
      filesOf(),
      { watch, onReload: () => undefined },
      logger,
    );
    onTestFinished(() => {
      trust.close();
    });
    const before = trust.current();

    writeFileSync(file, secret);
    await trust.reload();
    expect(trust.current()).toBe(before);
    writeFileSync(file, spki(p384.publicKey));
    await trust.reload();

    expect(watch.mock.calls[0]?.[0]).toBe(file);
    expect(trust.current().key).not.toBe(before.key);
    expect(trust.current().keys?.[0]?.hash).toBe("sha384");
    expect(lines.map(({ level, message }) => [level, message])).toEqual([
      [
        "error",
        "cannot reload the signature keys or trusted root; keeping the last valid version",
      ],
      ["info", "reloaded the signature keys and trusted root"],
    ]);
  });
});
