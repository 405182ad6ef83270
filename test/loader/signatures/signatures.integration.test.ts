import { readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import {
  afterAll,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";

import { inputOf } from "../../support/buckets.js";
import { registryError } from "../../support/harness/registry/registry-auth.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import {
  haveDockerRegistry,
  startDockerRegistry,
  type DockerRegistry,
} from "../../support/harness/registry/docker-registry.js";
import {
  publishSigned,
  signedRepositories,
} from "../../support/harness/registry/signed-repository.js";
import { type Program, usePrograms } from "../../support/harness/programs.js";
import { runCli } from "../../support/harness/command.js";

const GREETING = "hello world";
const signed = signedRepositories();
const keyOf = (name: string) => signed.get(name)?.publicKey ?? "";

/** Signatures made by real cosign releases, served by a real registry. */
describe.skipIf(!haveDockerRegistry())("loader/signatures", () => {
  const programs = usePrograms("test");
  let registry: DockerRegistry;

  beforeAll(async () => {
    registry = await startDockerRegistry();
    for (const [name, repository] of signed)
      await publishSigned(registry.authority, name, repository);
    const [any] = signed.values();
    if (any === undefined) throw new Error("nothing was signed");
    const tags = { v1: any.subject };
    const manifests = { [any.subject]: any.manifests[any.subject] ?? "" };
    await publishSigned(registry.authority, "unsigned", {
      ...any,
      tags,
      manifests,
    });
  });
  afterAll(async () => {
    await registry.stop();
  });

  function keyFile(...keys: readonly string[]): string {
    const file = join(programs.dir(), "cosign.pub");
    writeFileSync(file, keys.join(""));
    return file;
  }

  const moduleOf = (name: string) => {
    const digest = [...signed.values()][0]?.subject ?? "";
    const ref = `${registry.authority}/${name}@${digest}`;
    return { module: { type: "OCI", oci: { ref } } };
  };

  it("accepts key-based signatures from cosign 2 and 3, but not attestations", async () => {
    const keys = [...signed.values()].map(({ publicKey }) => publicKey);
    const program = await programs.start(["--cosign-key", keyFile(...keys)]);
    const names = [...signed.keys()].filter((name) => name !== "p256-attested");

    const attested = await program.call(moduleOf("p256-attested"));
    const responses = await Promise.all(
      names.map((name) => program.call(moduleOf(name))),
    );

    expect(responses.map(({ messages }) => messages)).toEqual(
      names.map(() => [GREETING]),
    );
    expect(attested.messages).toEqual([
      expect.stringContaining(
        `signed statement's predicate type is "https://cosign.sigstore.dev/attestation/v1", not https://sigstore.dev/cosign/sign/v1`,
      ),
    ]);
  });

  it("refuses unsigned and untrusted modules, and accepts a module once its key is added", async () => {
    const file = keyFile(keyOf("p384"));
    const program = await programs.start(["--cosign-key", file]);
    const { module } = moduleOf("unsigned");
    const prefix = `FATAL: cannot resolve module: module OCI ${module.oci.ref}: `;

    expect((await program.call({ module })).messages).toEqual([
      expect.stringContaining(`${prefix}it carries no cosign signature`),
    ]);
    expect((await program.call(moduleOf("p256"))).messages).toEqual([
      expect.stringMatching(
        /no valid cosign signature: .* the configured keys/u,
      ),
    ]);

    writeFileSync(file, keyOf("p384") + keyOf("p256"));
    await program.logged("reloaded the signature keys and trusted root");

    expect((await program.call(moduleOf("p256"))).messages).toEqual([GREETING]);
  });

  it("requires signatures only where the policy does, and reports missing trust material", async () => {
    const policy = join(programs.dir(), "policy.cedar");
    const secured = `${registry.authority}/p256`;
    writeFileSync(
      policy,
      `permit (principal, action == Action::"requireSignature", resource in Repository::"${secured}");`,
    );
    const flags = ["--sandbox-policy-file", policy];
    const without = await programs.start(flags);
    const program = await programs.start([
      ...flags,
      "--cosign-key",
      keyFile(keyOf("p384")),
    ]);

    expect((await program.call(moduleOf("unsigned"))).messages).toEqual([
      GREETING,
    ]);
    expect((await program.call(moduleOf("p256"))).messages[0]).toContain(
      "no valid cosign signature",
    );
    const { module } = moduleOf("p256");
    expect((await without.call({ module })).messages).toEqual([
      expect.stringMatching(
        `^FATAL: .* ${module.oci.ref}: .*requireSignature.* neither --cosign-key nor --cosign-trusted-root`,
      ),
    ]);
  });

  it("follows a policy that gains and loses its permit, and keeps it if a reload is refused", async () => {
    const policy = join(programs.dir(), "policy.cedar");
    const permit = (resource: string) =>
      `permit (principal, action == Action::"requireSignature", resource ${resource});`;
    const grant =
      'permit (principal, action == Action::"usePrivateTmp", resource);';
    const replacePolicy = (text: string) => {
      writeFileSync(`${policy}.new`, text);
      renameSync(`${policy}.new`, policy);
    };
    replacePolicy(grant);
    const program = await programs.start([
      `--sandbox-policy-file=${policy}`,
      `--cosign-key=${keyFile(keyOf("p256"))}`,
    ]);
    const unsigned = async () =>
      (await program.call(moduleOf("unsigned"))).messages[0];

    expect(await unsigned()).toContain("it carries no cosign signature");
    expect((await program.call(moduleOf("p256"))).messages).toEqual([GREETING]);

    replacePolicy(permit(`== Repository::"${registry.authority}"`));
    expect(
      await program.logged(
        "cannot reload the operator policy; keeping the last valid one",
      ),
    ).toMatchObject({
      reason: expect.stringContaining("write in instead of =="),
    });
    expect(await unsigned()).toContain("it carries no cosign signature");

    replacePolicy(permit(`in Repository::"${registry.authority}/p256"`));
    await program.logged("operator policy reloaded");
    expect(await unsigned()).toBe(GREETING);

    replacePolicy(grant);
    await vi.waitFor(async () => {
      expect(await unsigned()).toContain("it carries no cosign signature");
    }, 30_000);
  });

  it("finds the signature in the upstream registry when the mirror has only the module", async () => {
    const mirror = await startDockerRegistry();
    onTestFinished(() => mirror.stop());
    const bare = signed.get("p256");
    if (bare === undefined) throw new Error("it was not signed");
    const manifests = { [bare.subject]: bare.manifests[bare.subject] ?? "" };
    const module = { ...bare, manifests, tags: { v1: bare.subject } };
    await publishSigned(mirror.authority, "p256", module);
    const flags = [
      "--cosign-key",
      keyFile(keyOf("p256")),
      "--registry-mirror",
      `${registry.authority}=${mirror.authority}`,
    ];
    const alone = await programs.start([
      ...flags,
      "--registry-mirror-only",
      "--cache-dir",
      join(programs.dir(), "alone"),
    ]);
    const program = await programs.start(flags);

    expect((await alone.call(moduleOf("p256"))).messages[0]).toContain(
      "it carries no cosign signature",
    );
    expect((await program.call(moduleOf("p256"))).messages).toEqual([GREETING]);
  });

  it("accepts a legacy signature record during an outage only for a repository that served the module", async () => {
    const own = await startDockerRegistry();
    onTestFinished(() => own.stop());
    const repository = signed.get("p256");
    if (repository === undefined) throw new Error("it was not signed");
    await publishSigned(own.authority, "delivered", repository);
    const flags = ["--cosign-key", keyFile(repository.publicKey)];
    const call = async (program: Program, name: string) => {
      const ref = `${own.authority}/${name}@${repository.subject}`;
      return (await program.call({ module: { type: "OCI", oci: { ref } } }))
        .messages;
    };
    const before = await programs.start(flags);
    expect(await call(before, "delivered")).toEqual([GREETING]);
    await before.stop();
    const records = join(programs.dir(), "cache/signatures");
    const [record = ""] = readdirSync(records);
    const legacy = `${repository.subject.slice("sha256:".length)}.json`;
    renameSync(join(records, record), join(records, legacy));
    await own.stop({ keepFiles: true });

    const after = await programs.start(flags);

    expect(await call(after, "delivered")).toEqual([GREETING]);
    expect(await call(after, "other")).toEqual([
      expect.stringMatching(/^FATAL/u),
    ]);
  });

  it("validate --resolve applies the same signature checks as the server", async () => {
    const key = ["--cosign-key", keyFile(keyOf("p256"))];
    const validate = async (name: string) => {
      const file = join(programs.dir(), "input.json");
      const input = { apiVersion: "wasm.fn.crossplane.io/v1", kind: "Input" };
      writeFileSync(file, JSON.stringify({ ...input, ...moduleOf(name) }));
      const { code, stdout, stderr } = await runCli([
        "validate",
        "--resolve",
        ...key,
        file,
      ]);
      return { code, output: stdout + stderr };
    };

    expect((await validate("p256")).code).toBe(0);
    const unsigned = await validate("unsigned");
    expect(unsigned.code).toBe(1);
    expect(unsigned.output).toContain("refused [signature-missing]: ");
    await registry.stop({ keepFiles: true });
    try {
      expect((await validate("p256")).code).toBe(2);
    } finally {
      await registry.restart();
    }
  });

  it("validate --resolve refuses a cached module whose signature was deleted", async () => {
    const own = await startDockerRegistry();
    onTestFinished(() => own.stop());
    const front = await startScriptedRegistry();
    onTestFinished(() => front.stop());
    const repository = signed.get("p256");
    await publishSigned(own.authority, "kept", repository);
    front.intercept(async ({ path }) => {
      const accept =
        "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json";
      const response = await fetch(`http://${own.authority}${path}`, {
        headers: { accept },
      });
      const body = Buffer.from(await response.arrayBuffer());
      return {
        status: response.status,
        headers: { "content-type": response.headers.get("content-type") },
        body,
      };
    });
    const ref = `${front.authority}/kept@${repository.subject}`;
    const file = join(programs.dir(), "input.json");
    writeFileSync(
      file,
      JSON.stringify(inputOf({ module: { type: "OCI", oci: { ref } } })),
    );
    const args = [
      "validate",
      file,
      "--resolve",
      `--cosign-key=${keyFile(repository.publicKey)}`,
      `--cache-dir=${join(programs.dir(), "cache")}`,
    ];
    expect(await runCli(args)).toMatchObject({ code: 0 });

    front.intercept(({ path }) =>
      path.includes("/sha256-")
        ? registryError(404, "MANIFEST_UNKNOWN")
        : "pass",
    );

    expect((await runCli(args)).stdout).toContain("[signature-missing]");
  });

  it("runs a signed module after a restart while the registry is down", async () => {
    const flags = ["--cosign-key", keyFile(keyOf("p256"))];
    const before = await programs.start(flags);
    expect((await before.call(moduleOf("p256"))).messages).toEqual([GREETING]);
    await before.stop();
    await registry.stop({ keepFiles: true });
    try {
      const program = await programs.start(flags);

      const response = await program.call(moduleOf("p256"));
      const line = await program.logged("module signature verified");

      expect(response.messages).toEqual([GREETING]);
      expect(line).toMatchObject({ where: "the cache directory" });
    } finally {
      await registry.restart();
    }
  });
});
