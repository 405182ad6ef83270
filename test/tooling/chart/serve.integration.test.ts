import { generateKeyPairSync, randomBytes } from "node:crypto";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";

import {
  afterAll,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import {
  DOCKER_REGISTRY_LOGIN,
  type DockerRegistry,
  startDockerRegistry,
} from "../../support/harness/registry/docker-registry.js";
import {
  publishSigned,
  signedRepositories,
} from "../../support/harness/registry/signed-repository.js";
import { missingTool } from "../../support/tools.js";
import {
  createSigner,
  keysFile,
} from "../../admission/signed-manifests/signing.js";
import { type Program, usePrograms } from "../../support/harness/programs.js";
import { createPod, type PodContext } from "./helm.js";

const HELLO = ["hello world"];
const fixtures = signedRepositories();
const signed = fixtures.get("p256");
if (signed === undefined) throw new Error("no p256 fixture");

/** `serve` with the arguments, variables and volumes that the chart renders. */
describe.skipIf(missingTool("helm") || missingTool("docker-registry"))(
  "chart: serve",
  () => {
    const programs = usePrograms("test", [DOCKER_REGISTRY_LOGIN.password]);
    let registry: DockerRegistry;

    beforeAll(async () => {
      registry = await startDockerRegistry();
      await publishSigned(registry.authority, "signed", signed);
      await publishSigned(registry.authority, "unsigned", {
        ...signed,
        tags: { v1: signed.subject },
      });
    });
    afterAll(() => registry.stop());

    async function call(
      program: Program,
      name = "signed",
      { authority } = registry,
    ) {
      const ref = `${authority}/${name}@${signed?.subject}`;
      return (await program.call({ module: { type: "OCI", oci: { ref } } }))
        .messages;
    }

    /** Runs the module once, and returns how often it was compiled. */
    async function compiles(start: () => Promise<Program>): Promise<number> {
      const program = await start();
      await program.logged("ready");
      expect(await call(program)).toEqual(HELLO);
      await program.stop();
      return program.lines("compiled").length;
    }

    function write(file: string, content: string | Buffer, mode = 0o644): void {
      const path = join(programs.dir(), file);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, content, { mode });
    }

    it("does not recompile after a restart of the container, or of the pod's sandbox", async () => {
      const start = createPod({}, programs);

      expect(await compiles(start)).toBe(1);
      expect(await compiles(start)).toBe(0);
      expect(await compiles(createPod({}, programs))).toBe(0);
    });

    it("starts with only the first chart release's values, as after --reuse-values", async () => {
      const added = [
        "moduleFromProfile",
        "maxTotalCompileMemory",
        "maxCachedCodeSize",
        "maxRequestMemory",
        "maxConcurrentRuns",
        "peers",
      ];
      const values = Object.fromEntries(added.map((name) => [name, null]));

      expect(await call(await createPod(values, programs)())).toEqual(HELLO);
    });

    function keyOf(values: object, context: PodContext = {}): Buffer {
      const dir = mkdtempSync(join(programs.dir(), "pod-"));
      createPod(values, programs, dir, context);
      return readFileSync(join(dir, "artifact-key/artifact.key"));
    }

    it("derives the artifact key from the TLS key and the revision", () => {
      const key = keyOf({});

      expect(key).toHaveLength(32);
      expect(keyOf({})).toEqual(key);
      expect(keyOf({}, { revision: "revision-2" })).not.toEqual(key);
      expect(keyOf({}, { tlsKey: "another key" })).not.toEqual(key);
      for (const missing of [{ tlsKey: "" }, { revision: "" }])
        expect(() => keyOf({}, missing)).toThrow("expected a TLS key");
    });

    it("gives each pod its own artifact key without peers", () => {
      const values = { peers: { enabled: false } };

      expect(keyOf(values)).toHaveLength(32);
      expect(keyOf(values)).not.toEqual(keyOf(values));
    });

    it("copies compiled code to a new pod by default, but not to a pod of another revision", async () => {
      const old = await createPod({}, programs)();
      await call(old);
      const peers = String((await old.logged("listening"))["peerAddress"]);
      const pod = (name: string, context: PodContext) =>
        createPod({}, programs, join(programs.dir(), name), context);

      expect(await compiles(pod("same", { peers }))).toBe(0);
      expect(await compiles(pod("next", { peers, revision: "next" }))).toBe(1);
    });

    it("uses the artifact key from a Secret with a persistent cache", async () => {
      const values = {
        cache: {
          persistence: { existingClaim: "cache", artifactKeySecret: "key" },
        },
      };
      write("artifact-key/artifact.key", randomBytes(32));

      expect(await compiles(createPod(values, programs))).toBe(1);
      expect(await compiles(createPod(values, programs))).toBe(0);
    });

    it.each([
      {
        name: "refuses an unsigned module when public keys are set and signatures.requireForAll is unset",
        requireForAll: undefined,
        want: "carries no cosign signature",
      },
      {
        name: "runs an unsigned module when public keys are set and signatures.requireForAll is false",
        requireForAll: false,
        want: "hello world",
      },
    ])("$name", async ({ requireForAll, want }) => {
      const signatures = { publicKeys: signed.publicKey, requireForAll };

      const program = await createPod({ signatures }, programs)();

      expect(await call(program)).toEqual(HELLO);
      expect(await call(program, "unsigned")).toEqual([
        expect.stringContaining(want),
      ]);
    });

    it.each([
      {
        name: "a key in args",
        values: () => ({
          args: ["--cosign-key=/config/cosign.pub"],
          files: { "cosign.pub": signed.publicKey },
        }),
      },
      {
        name: "the policy's own permit, if signatures.requireForAll is false",
        values: () => ({
          signatures: { publicKeys: signed.publicKey, requireForAll: false },
          policy:
            'permit (principal, action == Action::"requireSignature", resource);',
        }),
      },
    ])("refuses an unsigned module because of $name", async ({ values }) => {
      const program = await createPod(values(), programs)();

      expect(await call(program)).toEqual(HELLO);
      expect(await call(program, "unsigned")).toEqual([
        expect.stringContaining("carries no cosign signature"),
      ]);
    });

    it("looks for precompiled code, and records requests on their own volume", async () => {
      const { publicKey } = generateKeyPairSync("ed25519");
      const publicKeys = publicKey.export({ type: "spki", format: "pem" });
      const program = await createPod(
        { compiledCode: { publicKeys }, recording: { enabled: true } },
        programs,
      )();

      expect(await call(program)).toEqual(HELLO);

      await program.logged("no usable precompiled code; compiling locally");
      await expect
        .poll(() => readdirSync(join(programs.dir(), "recorded")))
        .not.toEqual([]);
    });

    it("enforces signed manifests", async () => {
      const signedManifests = {
        mode: "enforce",
        hostCoordinate: "acme/prod",
        keys: keysFile([createSigner()], ["acme"]),
        existingConfigMap: "manifests",
        existingClaim: "state",
        reservedAliases: ["admin"],
      };

      const program = await createPod({ signedManifests }, programs)();

      expect(await call(program)).toEqual([
        expect.stringMatching(/^FATAL.*acme\/prod/u),
      ]);
    });

    it("pulls with a credential helper, and keeps serving during a registry outage, also with a new token", async () => {
      const { password, username } = DOCKER_REGISTRY_LOGIN;
      const secured = await startDockerRegistry({
        auth: DOCKER_REGISTRY_LOGIN,
        storageDir: registry.storageDir,
      });
      onTestFinished(() => secured.stop({ keepFiles: true }));
      write(
        "image/docker-credential-mock",
        `#!/bin/sh\nread -r token < "$HOME/token"\necho "{\\"Username\\":\\"$ROLE\\",\\"Secret\\":\\"$token\\"}"\n`,
        0o755,
      );
      write("tmp/token", `${password}\n`);
      const start = createPod(
        {
          credentialHelper: {
            name: "mock",
            image: "mock",
            registries: [secured.authority],
          },
          extraEnv: [{ name: "ROLE", value: username }],
        },
        programs,
      );
      const restarted = async () => {
        const program = await start();
        const messages = await call(program, "signed", secured);
        await program.stop();
        return messages;
      };

      expect(await restarted()).toEqual(HELLO);
      await secured.stop({ keepFiles: true });
      expect(await restarted()).toEqual(HELLO);
      write("tmp/token", "rotated\n");
      expect(await restarted()).toEqual(HELLO);
    });
  },
);
