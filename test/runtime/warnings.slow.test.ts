/** What a server and `validate` report about the same policy, key and CA files. */
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";

import { Command } from "commander";
import { describe, expect, it, onTestFinished } from "vitest";

import { addFlags } from "../../src/config/config.js";
import { createRuntime } from "../../src/runtime/create.js";
import { noMetrics } from "../../src/runtime/noop.js";
import { serverProfile } from "../../src/runtime/profiles.js";
import { readSettings } from "../../src/runtime/settings.js";
import { realClock as clock, recordingLogger } from "../function/fixtures.js";
import { runCli } from "../support/harness/command.js";
import { runInProcess } from "../support/harness/in-process.js";
import { dirOf, tempDir } from "../support/harness/workspace.js";
import { createTestPolicyEngine } from "../support/policy-engine.js";

const [P256, ED25519] = [
  generateKeyPairSync("ec", { namedCurve: "P-256" }),
  generateKeyPairSync("ed25519"),
].map(({ publicKey }) => publicKey.export({ type: "spki", format: "pem" }));
const folded = (pem: string) => `# hunter2 ${pem.replaceAll("\n", " ")}\n`;
const BUNDLE = folded(rootCertificates[0]) + rootCertificates[1];

const SCOPE = '(principal, action == Action::"requireSignature", resource)';
const WAIVER = `permit ${SCOPE} unless { context has lacksKeys };`;
const EGRESS = 'permit (principal, action == Action::"grantEgress", resource);';

function fileWith(text: string): string {
  const file = join(tempDir(), "file");
  writeFileSync(file, text);
  return file;
}

const policyFlag = (text: string) => `--sandbox-policy-file=${fileWith(text)}`;

/** Opens a server's runtime, which gets no calls. */
async function openServer(flags: string[], env = {}) {
  const command = new Command();
  addFlags(command);
  command.parse(flags, { from: "user" });
  const { lines, logger } = recordingLogger();
  const results = new Map<string, string>();
  const metrics = {
    ...noMetrics,
    trustReloaded: (file, result) => results.set(file, result),
  };
  const listeners = new Map<string, () => void>();
  const watcher = {
    onReload: () => undefined,
    watchFile(file: string, listener: () => void) {
      listeners.set(file, listener);
      return () => undefined;
    },
  };
  const runtime = await createRuntime(
    readSettings(command, env),
    serverProfile(watcher, null, { clock, logger, metrics }),
    { clock, env, createPolicyEngine: createTestPolicyEngine },
  );
  onTestFinished(() => runtime.close());
  const reloads = () =>
    lines.filter(({ message }) => message.includes("reload")).length;
  return {
    alerts: () => results.get("cosign") === "error",
    warnings: () =>
      lines
        .filter(({ level }) => level === "warn")
        .map(({ fields }) => fields.remark ?? fields.reason),
    async change(file: string, text: string) {
      const before = reloads();
      writeFileSync(file, text);
      listeners.get(file)();
      await expect.poll(reloads).toBeGreaterThan(before);
    },
  };
}

describe("a policy that exempts a runtime without keys", () => {
  it("raises the trust alert until it is reverted", async () => {
    const file = fileWith(EGRESS);
    const server = await openServer([`--sandbox-policy-file=${file}`]);
    expect(server.alerts()).toBe(false);

    await server.change(file, WAIVER);
    expect(server.alerts()).toBe(true);
    expect(server.warnings()).toEqual([
      expect.stringContaining("no signature is verified"),
    ]);

    await server.change(file, "permit (");
    expect(server.alerts()).toBe(true);

    await server.change(file, EGRESS);
    expect(server.alerts()).toBe(false);
  });

  it.each([
    [true, WAIVER],
    [
      true,
      `permit ${SCOPE}; forbid ${SCOPE} when { context has "lacksKeys" };`,
    ],
    [
      true,
      `permit ${SCOPE} when { resource in Repository::"ghcr.io/a" && !(context has lacksKeys) };`,
    ],
    [false, `// ${WAIVER}\n@id("lacksKeys") permit ${SCOPE};`],
  ])("alerts at startup: %s for %s", async (alerts, policy) => {
    expect((await openServer([policyFlag(policy)])).alerts()).toBe(alerts);
  });

  it("neither raises nor clears the alert of a runtime that has keys", async () => {
    const [policy, keys] = [fileWith(WAIVER), fileWith(P256)];
    const server = await openServer([
      `--sandbox-policy-file=${policy}`,
      `--cosign-key=${keys}`,
    ]);
    expect(server.alerts()).toBe(false);
    expect(server.warnings()).toEqual([]);

    await server.change(keys, "damaged");
    await server.change(policy, WAIVER + EGRESS);

    expect(server.alerts()).toBe(true);
  });
});

it("warns when a reload drops a key that YAML has folded into a comment", async () => {
  const file = fileWith(P256);
  const server = await openServer([`--cosign-key=${file}`]);

  await server.change(file, folded(P256));

  expect(server.warnings()).toEqual([
    expect.stringContaining("line 1: a PEM block is not trusted"),
  ]);
});

describe("validate", () => {
  const validate = (flag: string) =>
    runInProcess(["validate", "examples/package/composition.yaml", flag]);

  function signedManifestFlags(
    publicKey: string,
    delivered?: string,
  ): string[] {
    const directory = tempDir();
    mkdirSync(join(directory, "inbox"));
    if (delivered !== undefined)
      writeFileSync(join(directory, "inbox/a.signed.codefly.yaml"), delivered);
    const keys = JSON.stringify([{ id: "a", domains: ["a"], publicKey }]);
    return [
      "--signed-manifests=audit",
      "--host-coordinate=acme/prod",
      `--signed-manifest-keys=${fileWith(keys)}`,
      `--signed-manifest-dir=${directory}/inbox`,
      `--signed-manifest-state-dir=${directory}/state`,
    ];
  }

  async function expectSameWarning(flags: string[], env = {}): Promise<void> {
    const logged = (await openServer(flags, env)).warnings();

    const { code, stderr } = await runInProcess(
      ["validate", "examples/package/composition.yaml", ...flags],
      { env },
    );

    expect(logged).toHaveLength(1);
    expect(stderr.match(/warning: .*/gu)).toEqual([
      expect.stringContaining(logged[0]),
    ]);
    expect(code, stderr).toBe(0);
  }

  it.each<[string, () => string[]]>([
    ["a policy without rules", () => [policyFlag("// No grants.")]],
    ["a waived signature", () => [policyFlag(WAIVER)]],
    ["an ignored cosign key", () => [`--cosign-key=${fileWith(folded(P256))}`]],
    [
      "an ignored key for precompiled code",
      () => [`--compiled-code-public-key=${fileWith(folded(ED25519))}`],
    ],
    [
      "an ignored key for signed manifests",
      () => signedManifestFlags(folded(P256)),
    ],
    ["a refused signed manifest", () => signedManifestFlags(P256, "{}")],
    [
      "an ignored registry CA",
      () => [`--registry-ca=localhost=${fileWith(BUNDLE)}`],
    ],
    ["an ignored egress CA", () => [`--egress-ca=${fileWith(BUNDLE)}`]],
    ["an unpinned warm-up module", () => ["--warm-modules=localhost/a:v1"]],
  ])("reports the server's warning about %s", (_, flags) =>
    expectSameWarning(flags()),
  );

  it.each(["cosign-key", "egress-ca"])(
    "explains why the only block of --%s is missing",
    async (flag) => {
      const file = fileWith(`"${rootCertificates[0]}"`);

      const { code, stderr } = await validate(`--${flag}=${file}`);

      expect(stderr).toContain("other text precedes its BEGIN marker");
      expect(code).toBe(2);
    },
  );

  it("reports an ignored CA in ca.crt, and accepts a TLS directory that only a pod has", async () => {
    const directory = dirOf({
      "ca.crt": BUNDLE,
      "tls.crt": "a",
      "tls.key": "a",
    });

    const local = await validate(`--tls-certs-dir=${directory}`);
    const absent = await validate(`--tls-certs-dir=${directory}/absent`);

    expect(local.stderr).toContain("ca.crt: line 1: a PEM block");
    expect([local.code, absent.code]).toEqual([0, 0]);
  });

  it("shares the warning about an ignored key with the manifest commands", async () => {
    const keys = signedManifestFlags(folded(P256)).find((flag) =>
      flag.includes("-keys="),
    );

    const { stderr } = await runCli([
      "manifest",
      "verify",
      fileWith("{}"),
      keys,
    ]);

    expect(stderr).toContain("a PEM block is not trusted");
  });

  it("reports the server's warning about an ignored system CA", () =>
    expectSameWarning([], { SSL_CERT_FILE: fileWith(BUNDLE) }));
});
