import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { createTransport } from "../../src/loader/transport/undici-transport.js";
import { clock } from "../support/engine.js";
import { createCertificateAuthorities } from "../support/harness/certificates.js";
import { scopeWithoutDeadline, get } from "../loader/transport/doubles.js";
import { createServers } from "../loader/transport/servers.js";
import { tempDir } from "../support/harness/workspace.js";

const UNTRUSTED = "CA in --registry-ca";
const EXPIRED = "expired or not yet valid";

/** Registries and egress share one trust store. `oras` accepts and refuses the same chains. */
describe("util/trusted-cas CAs", () => {
  const servers = createServers();
  const pems = new Map<string, string>();
  let key: string;
  let dir: string;
  const pem = (names: string) =>
    names
      .split(" ")
      .map((name) => pems.get(name))
      .join("");

  beforeAll(() => {
    dir = tempDir();
    const maker = createCertificateAuthorities();
    pems.set("root", maker.authority("root"));
    pems.set("issuing", maker.authority("issuing", "root"));
    pems.set("sibling", maker.authority("sibling", "root"));
    const leaf = maker.leaf({ authority: "issuing", altNames: "IP:127.0.0.1" });
    key = leaf.key;
    pems.set("leaf", leaf.cert);
    pems.set("expired-leaf", maker.expired(null, "issuing"));
    pems.set("expired-issuing", maker.expired("issuing", "root"));
    pems.set("expired-root", maker.expired("root", "root"));
    pems.set("same-name", maker.authority("issuing", "root"));
  });
  afterAll(async () => {
    await servers.close();
  });

  /** Returns `ok`, or the error message. */
  async function request(
    chain: string,
    trusted: string | null,
    env: Record<string, string> = {},
  ): Promise<string> {
    const port = await servers.add(
      createServer({ key, cert: pem(chain) }, (_, response) => response.end()),
    );
    const registryCas = new Map(
      trusted === null ? [] : [["127.0.0.1", pem(trusted)]],
    );
    const transport = createTransport(
      { insecureHosts: [], registryCas, env },
      clock,
    );
    try {
      await transport.send(
        get(`https://127.0.0.1:${port}/`),
        scopeWithoutDeadline(),
      );
      return "ok";
    } catch (error) {
      return String(error);
    } finally {
      await transport.close();
    }
  }

  it.each([
    [
      "leaf issuing",
      "root",
      "a leaf and its issuing CA when the root CA is trusted",
    ],
    [
      "leaf issuing",
      "issuing",
      "a leaf and its issuing CA when only the issuing CA is trusted",
    ],
    ["leaf", "issuing", "a leaf alone when its issuing CA is trusted"],
    [
      "leaf issuing root",
      "issuing",
      "a full chain when only the issuing CA is trusted",
    ],
    ["leaf issuing", "leaf", "a chain when only its leaf is trusted"],
    [
      "leaf root sibling issuing",
      "root",
      "an unordered chain with an unrelated CA when the root CA is trusted",
    ],
    [
      "leaf expired-issuing",
      "issuing",
      "a chain with an expired copy of the issuing CA when the valid copy is trusted",
    ],
    [
      "leaf issuing",
      "expired-root issuing",
      "a chain when an expired root CA and the valid issuing CA are trusted",
    ],
    [
      "leaf issuing",
      "expired-root root",
      "a chain when expired and valid copies of the root CA are trusted",
    ],
    [
      "leaf issuing",
      "expired-issuing issuing",
      "a chain when expired and valid copies of the issuing CA are trusted",
    ],
    [
      "leaf issuing",
      "expired-issuing root",
      "a chain when an expired issuing CA and the valid root CA are trusted",
    ],
    [
      "leaf issuing",
      "same-name issuing",
      "a chain when its issuing CA and another CA with the same name are trusted",
    ],
  ])("accepts $2", async (chain, trusted) => {
    expect(await request(chain, trusted)).toBe("ok");
  });

  it.each([
    [
      "leaf issuing root",
      "sibling",
      UNTRUSTED,
      "a full chain when only a sibling of the issuing CA is trusted",
    ],
    [
      "leaf issuing",
      "same-name",
      UNTRUSTED,
      "a chain when the trusted CA only has the same name as the issuing CA",
    ],
    [
      "leaf",
      "root",
      UNTRUSTED,
      "a leaf without its issuing CA when only the root CA is trusted",
    ],
    [
      "expired-leaf issuing",
      "issuing",
      EXPIRED,
      "an expired leaf from a trusted CA",
    ],
    [
      "expired-leaf",
      "expired-leaf",
      EXPIRED,
      "an expired leaf that is itself trusted",
    ],
    [
      "leaf expired-issuing",
      "root",
      EXPIRED,
      "a chain with an expired issuing CA when the root CA is trusted",
    ],
    [
      "leaf issuing",
      "expired-issuing",
      EXPIRED,
      "a chain when only an expired copy of the issuing CA is trusted",
    ],
    [
      "leaf issuing",
      "expired-root",
      EXPIRED,
      "a chain when only an expired copy of the root CA is trusted",
    ],
  ])("refuses $3", async (chain, trusted, want) => {
    expect(await request(chain, trusted)).toContain(want);
  });

  it.each(["SSL_CERT_FILE", "SSL_CERT_DIR", "NODE_EXTRA_CA_CERTS"])(
    "trusts the CAs in %s, with and without --registry-ca",
    async (variable) => {
      const certs = join(dir, variable);
      mkdirSync(certs);
      const file = join(certs, "corporate.pem");
      const invalid =
        "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
      writeFileSync(file, invalid + pem("issuing"));
      const env = {
        [variable]:
          variable === "SSL_CERT_DIR" ? `${dir}/missing:${certs}` : file,
      };

      expect(await request("leaf", null, env)).toBe("ok");
      expect(await request("leaf", "sibling", env)).toBe("ok");
    },
  );
});
