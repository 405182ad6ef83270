import { generateKeyPairSync } from "node:crypto";

import { expect, it } from "vitest";

import { readSigningKey } from "../../../src/loader/precompiled/code-keys.js";
import { project } from "../../support/harness/workspace.js";

it("refuses a signing key of another algorithm", async () => {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const key = privateKey.export({ format: "pem", type: "pkcs8" });
  const file = `${project({ key }).dir}/key`;

  await expect(readSigningKey({ flag: "--key", file })).rejects.toThrow(
    "expected an Ed25519 private key in PEM, got ec",
  );
});
