import { expect, it } from "vitest";

import { parseTlsIdentity } from "../../../src/function/tls/tls-files.js";
import { createCertificateAuthorities } from "../../support/harness/certificates.js";

const pki = createCertificateAuthorities();
const ca = pki.authority("ca");
const newLeaf = () => pki.leaf({ authority: "ca", altNames: "DNS:localhost" });
const [other, leaf] = [newLeaf(), newLeaf()];

it.each([
  ["tls.key is not the key of tls.crt", { key: other.key }],
  ["a certificate that is valid now", { cert: pki.expired(null, "ca") }],
  ["expected certificates in PEM, got none", { ca: "no" }],
  ["got a truncated or damaged one", { ca: ca + ca.slice(0, -100) }],
  ["got 2 without CA:TRUE", { ca: leaf.cert + other.cert }],
  ["a CA that is valid now", { ca: pki.expired("ca", "ca") + leaf.cert }],
  ["at most 60000 bytes", { ca: pki.authority("a".repeat(9_000)).repeat(7) }],
])("refuses TLS files with the error: %s", (want, change) => {
  const texts = { ...leaf, ca, ...change };
  const files = {
    certificate: Buffer.from(texts.cert),
    privateKey: Buffer.from(texts.key),
    authorities: Buffer.from(texts.ca),
  };

  expect(() => parseTlsIdentity(files, Date.now())).toThrow(want);
});
