import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { createTransport } from "../../src/loader/transport/undici-transport.js";
import { clock } from "../support/engine.js";
import { missingTool } from "../support/tools.js";
import { createCertificateAuthorities } from "../unit/loader/transport/certificates.js";
import { scopeWithoutDeadline, get } from "../unit/loader/transport/doubles.js";
import { createServers } from "../unit/loader/transport/servers.js";

const UNTRUSTED = "CA in --registry-ca";
const EXPIRED = "expired or not yet valid";

/** Registries and egress share one trust store. `oras` accepts and refuses the same chains. */
describe.skipIf(missingTool("openssl"))("integration/private CAs", () => {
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
    dir = mkdtempSync(join(tmpdir(), "private-cas-"));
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
    maker.remove();
  });
  afterAll(async () => {
    await servers.close();
    rmSync(dir, { recursive: true });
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
    ["leaf issuing", "root"],
    ["leaf issuing", "issuing"],
    ["leaf", "issuing"],
    ["leaf issuing root", "issuing"],
    ["leaf issuing", "leaf"],
    ["leaf root sibling issuing", "root"],
    ["leaf expired-issuing", "issuing"],
    ["leaf issuing", "expired-root issuing"],
    ["leaf issuing", "expired-root root"],
    ["leaf issuing", "expired-issuing issuing"],
    ["leaf issuing", "expired-issuing root"],
    ["leaf issuing", "same-name issuing"],
  ])("accepts the chain [%s] with the CAs [%s]", async (chain, trusted) => {
    expect(await request(chain, trusted)).toBe("ok");
  });

  it.each([
    ["leaf issuing root", "sibling", UNTRUSTED],
    ["leaf issuing", "same-name", UNTRUSTED],
    ["leaf", "root", UNTRUSTED],
    ["expired-leaf issuing", "issuing", EXPIRED],
    ["expired-leaf", "expired-leaf", EXPIRED],
    ["leaf expired-issuing", "root", EXPIRED],
    ["leaf issuing", "expired-issuing", EXPIRED],
    ["leaf issuing", "expired-root", EXPIRED],
  ])(
    "refuses the chain [%s] with the CAs [%s]",
    async (chain, trusted, want) => {
      expect(await request(chain, trusted)).toContain(want);
    },
  );

  it.each(["SSL_CERT_FILE", "SSL_CERT_DIR", "NODE_EXTRA_CA_CERTS"])(
    "trusts the CAs in %s, with and without the flag",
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
