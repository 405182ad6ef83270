import { generateKeyPairSync } from "node:crypto";

import { describe, expect, it } from "vitest";

import { readPinnedKeys } from "../../../src/admission/signed-manifests/keys.js";

const ed25519 = generateKeyPairSync("ed25519");

describe("admission/signed-manifests/keys", () => {
  const key = {
    id: "a",
    domains: ["obin"],
    publicKey: ed25519.publicKey
      .export({ type: "spki", format: "pem" })
      .toString(),
  };
  const readKeys = (value: unknown) =>
    readPinnedKeys(Buffer.from(JSON.stringify(value)));

  it("reads a key list, including an empty one", () => {
    expect([...readKeys([key]).keys()]).toEqual(["a"]);
    expect(readKeys([]).size).toBe(0);
  });

  it.each([
    ["an object instead of a list", key, "the file: expected a list"],
    ["a key that is null", [null], "[0]: expected an object"],
    ["a key without an id", [{ ...key, id: undefined }], "[0].id is required"],
    [
      "whitespace around an id",
      [{ ...key, id: " a" }],
      "[0].id: expected no surrounding whitespace",
    ],
    ["a duplicate id", [key, key], '[1].id: "a" is in [0].id already'],
    [
      "a key without a domain",
      [{ ...key, domains: [] }],
      "[0].domains: expected at least one domain",
    ],
    [
      "a duplicate domain",
      [{ ...key, domains: ["a", "a"] }],
      '[0].domains[1]: "a" is in [0].domains[0] already',
    ],
    [
      "an unknown kind",
      [{ ...key, kind: "robot" }],
      '[0].kind: expected release or person, got "robot"',
    ],
    ["an unknown field", [{ ...key, url: "x" }], "unknown field [0].url"],
    [
      "two PEM blocks in one publicKey",
      [{ ...key, publicKey: key.publicKey.repeat(2) }],
      "[0].publicKey: expected one PEM block",
    ],
    [
      "a private key",
      [
        {
          ...key,
          publicKey: ed25519.privateKey.export({
            type: "pkcs8",
            format: "pem",
          }),
        },
      ],
      "[0].publicKey: expected one PEM block",
    ],
    [
      "an RSA key",
      [
        {
          ...key,
          publicKey: generateKeyPairSync("rsa", {
            modulusLength: 2048,
          }).publicKey.export({ type: "spki", format: "pem" }),
        },
      ],
      "of an Ed25519 or P-256 key, got one of rsa",
    ],
  ])("refuses a key file with %s", (_name, value, want) => {
    expect(() => readKeys(value)).toThrow(want);
  });
});
