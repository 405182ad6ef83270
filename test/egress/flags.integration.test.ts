import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { root } from "../support/committed-files.js";
import {
  type ConnectProxy,
  startConnectProxy,
} from "../support/connect-proxy.js";
import { assembleText } from "../support/guests.js";
import { createCertificateAuthorities } from "../support/harness/certificates.js";
import { createServers } from "../loader/transport/servers.js";
import { usePrograms } from "../support/harness/programs.js";
import { moduleRun } from "../support/harness/command.js";

/**
 * A TEST-NET-1 address, which is never routed. The string has the same length as
 * `api.example.com/`, which it replaces in the guest.
 */
const TARGET = "192.0.2.1/flags/";
const POLICY = `
permit (principal, action == Action::"grantEgress", resource);
permit (principal, action == Action::"dialAddress", resource);
`;

describe("egress/flags", () => {
  const programs = usePrograms("suite", ["hunter2"]);
  const servers = createServers();
  const at = (name: string) => join(programs.dir(), name);
  let proxy: ConnectProxy;
  let flags: string[];

  beforeAll(async () => {
    const authorities = createCertificateAuthorities();
    authorities.authority("root");
    writeFileSync(at("other.pem"), authorities.authority("other", "root"));
    writeFileSync(at("ca.pem"), authorities.authority("corporate", "root"));
    const leaf = authorities.leaf({
      authority: "corporate",
      altNames: "IP:192.0.2.1",
    });
    const port = await servers.add(
      createServer(leaf, (_, response) => response.writeHead(202).end()),
    );
    proxy = await startConnectProxy(() => ({ port }));
    const source = readFileSync(join(root, "test/guests/v1/http.wat"), "utf8");
    writeFileSync(
      at("http.wasm"),
      await assembleText(source.replace("api.example.com/", TARGET)),
    );
    writeFileSync(
      at("wasmfn.yaml"),
      "abi: 1\nrequires: {egress: {http: [{host: 192.0.2.1, methods: [GET]}]}}\n",
    );
    writeFileSync(at("policy.cedar"), POLICY);
    flags = [
      "--sandbox-policy-file",
      at("policy.cedar"),
      "--egress-proxy",
      `http://me:hunter2@${proxy.authority}`,
    ];
  });
  afterAll(() => Promise.all([proxy.stop(), servers.close()]));

  it("serve sends a module's request through --egress-proxy and trusts an intermediate CA in --egress-ca", async () => {
    const program = await programs.start([
      ...flags,
      "--egress-ca",
      at("ca.pem"),
      "--module-dir",
      programs.dir(),
    ]);

    const { messages } = await program.call({
      module: { type: "Path", path: "http.wasm", manifestPath: "wasmfn.yaml" },
    });

    expect(messages).toEqual([expect.stringContaining('"status":202')]);
    expect(proxy.targets.at(-1)).toBe("192.0.2.1:443");
    expect(proxy.logins.at(-1)).toBe("me:hunter2");
  });

  it("module run accepts --egress-proxy and --egress-ca, and a certificate error names --egress-ca", async () => {
    const args = [at("http.wasm"), "--manifest", at("wasmfn.yaml"), ...flags];

    const output = async (env: NodeJS.ProcessEnv) => {
      const { stdout, stderr } = await moduleRun(args, env);
      return stdout + stderr;
    };

    expect(await output({})).toContain("can add it with --egress-ca");
    expect(await output({ EGRESS_CA: at("other.pem") })).toContain(
      "a CA in --egress-ca",
    );
    expect(await output({ EGRESS_CA: at("ca.pem") })).toContain(":202");
    expect(await output({ SSL_CERT_FILE: at("ca.pem") })).toContain(":202");
  });
});
