import { generateKeyPairSync } from "node:crypto";

import { signManifest } from "../../../src/admission/signed-manifests/carrier.js";
import { type Fields, read, wiki } from "./documents.js";

/** A key pair that signs manifests. */
export interface Signer {
  readonly id: string;
  readonly privatePem: string;
  readonly publicPem: string;
  sign(fields?: Fields): string;
}

export function createSigner(id = "release"): Signer {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  return {
    id,
    privatePem: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
    publicPem: publicKey.export({ type: "spki", format: "pem" }).toString(),
    sign: (fields = wiki) => `${signManifest(read(fields), privateKey, id)}\n`,
  };
}

/** Returns a keys file that authorizes every signer for `domains`. */
export function keysFile(
  signers: readonly Signer[],
  domains: readonly string[] = ["obin"],
): string {
  return JSON.stringify(
    signers.map(({ id, publicPem: publicKey }) => ({ id, domains, publicKey })),
  );
}
