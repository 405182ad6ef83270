import { inspect } from "node:util";

import { describe, expect, it } from "vitest";

import {
  findPlantedSecrets,
  maskPlantedSecrets,
  PLANTED_SECRET,
} from "../../support/output/planted-secret.js";

const bytes = Buffer.from(PLANTED_SECRET);

/** The prefix length determines the base64 alignment. */
const alignments = ["", "u", "u:"].flatMap((before) =>
  ["", ":", "::", "-cmdb"].map((after) => ({
    before,
    after,
    text: `${before}${PLANTED_SECRET}${after}`,
  })),
);

describe("support/planted-secret", () => {
  it.each([
    {
      name: "the secret in plain text",
      output: "password hunter2!",
      form: "text",
    },
    {
      name: "the secret in upper or mixed case",
      output: "HUNTER2 Hunter2",
      form: "text",
    },
    {
      name: "the secret in doubly encoded JSON",
      output: JSON.stringify(JSON.stringify({ password: "hunter2\n" })),
      form: "text",
    },
    {
      name: "the secret in a URL",
      output: new URL("https://u:hunter2@h/?sig=hunter2%3D").href,
      form: "text",
    },
    { name: "the secret in hex", output: bytes.toString("hex"), form: "hex" },
    {
      name: "the secret in uppercase hex",
      output: bytes.toString("hex").toUpperCase(),
      form: "hex",
    },
    {
      name: "the secret in an inspected Buffer",
      output: inspect(bytes),
      form: "hex",
    },
    {
      name: "the secret in colon-separated hex",
      output: hexWith(":"),
      form: "hex",
    },
    {
      name: "the secret in a Buffer serialized as JSON",
      output: JSON.stringify(Buffer.from("u:hunter2")),
      form: "decimal bytes",
    },
    {
      name: "the secret in an inspected Uint8Array",
      output: inspect(new Uint8Array(Buffer.from("a longer text: hunter2"))),
      form: "decimal bytes",
    },
    {
      name: "the secret in a Uint8Array serialized as JSON",
      output: JSON.stringify(new Uint8Array(bytes)),
      form: "decimal bytes",
    },
    {
      name: "an EC private key",
      output: "-----BEGIN EC PRIVATE KEY-----\\nMHcCAQEE",
      form: "private key",
    },
    {
      name: "a PKCS #8 private key",
      output: "-----BEGIN PRIVATE KEY-----",
      form: "private key",
    },
  ])("finds and masks $name", ({ output, form }) => {
    for (const given of [output, Buffer.from(output)]) {
      const found = findPlantedSecrets(given);

      expect(found.map((each) => each.form)).toContain(form);
    }
    expect(findPlantedSecrets(maskPlantedSecrets(output))).toEqual([]);
  });

  it.each(alignments)(
    "finds the secret in base64 with the prefix $before and the suffix $after",
    ({ text }) => {
      for (const alphabet of ["base64", "base64url"] as const) {
        const output = `auth=${Buffer.from(text).toString(alphabet)}`;

        const found = findPlantedSecrets(output);

        expect(found).toMatchObject([{ form: "base64" }]);
        expect(findPlantedSecrets(maskPlantedSecrets(output))).toEqual([]);
      }
    },
  );

  it("returns byte offsets for all matches", () => {
    const output = `ä ${hexWith("")} hunter2`;

    expect(findPlantedSecrets(output)).toEqual([
      { form: "hex", offset: 3, length: 14 },
      { form: "text", offset: 18, length: 7 },
    ]);
  });

  it.each([
    { name: "empty output", output: "" },
    { name: "a partial match", output: "hunter 2, hunter, unter2, aHVudGVy" },
    {
      name: "other byte values with the same digits",
      output: "[1104,117,110,116,101,114,50] [104,117,110,116,101,114,500]",
    },
    { name: "a certificate", output: "-----BEGIN CERTIFICATE-----" },
  ])("finds nothing in $name", ({ output }) => {
    expect(findPlantedSecrets(output)).toEqual([]);
  });

  it("masks every secret and nothing else", () => {
    expect(maskPlantedSecrets("a hunter2, HUNTER2-b, (u) é")).toBe(
      "a ***, ***-b, (u) é",
    );
  });
});

function hexWith(separator: string): string {
  return Array.from(bytes, (byte) => byte.toString(16)).join(separator);
}
