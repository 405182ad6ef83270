import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";

import {
  DOCKER_REGISTRY_LOGIN,
  haveDockerRegistry,
  startDockerRegistry,
  type DockerRegistry,
} from "../../support/harness/registry/docker-registry.js";
import { guest } from "../../support/guests.js";
import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";
import type { Step } from "../../support/harness/steps.js";
import {
  usePrograms,
  type Program,
  type Programs,
} from "../../support/harness/programs.js";
import {
  createPublisher,
  type Publisher,
} from "../../support/harness/registry/publish.js";

const { username, password } = DOCKER_REGISTRY_LOGIN;
const AUTH = btoa(`${username}:${password}`);
const WRONG_PASSWORD = "hunter2-wrong";
const WRONG_AUTH = btoa(`${username}:${WRONG_PASSWORD}`);
const SECRETS = [password, AUTH, WRONG_PASSWORD, WRONG_AUTH];

/** The JSON form of `wasmfn.yaml`, as stored in an OCI artifact. */
const MANIFEST = JSON.stringify({
  abi: 1,
  name: "environ-dump",
  requires: {
    env: [{ name: "DATABASE_URL", fromCredential: { name: "db", key: "url" } }],
  },
});
const DATABASE = { db: { url: "postgres://u:hunter2@db" } };
const ENV_DUMP = "DATABASE_URL=postgres://u:hunter2@db;";

/** The built server against a real private registry whose certificate comes from a private CA. */
describe.skipIf(!haveDockerRegistry() || missingTool("openssl"))(
  "loader/oci/registry",
  () => {
    let registry: DockerRegistry;
    let publisher: Publisher;
    let isStopped = false;
    /** `localhost:<port>/team/environ-dump@sha256:…` */
    let pinned: string;
    let manifestDigest: string;

    beforeAll(async () => {
      registry = await startDockerRegistry({
        auth: DOCKER_REGISTRY_LOGIN,
        tls: true,
      });
      publisher = createPublisher(registry);
      const wasm = await guest("wasi/environ-dump");
      const repository = "team/environ-dump";
      const module = { wasm, manifest: MANIFEST, tag: "v1" };
      ({ manifestDigest } = await publisher.module(repository, module));
      pinned = `${registry.authority}/${repository}@${manifestDigest}`;
    });
    afterEach(async () => {
      if (isStopped) await registry.restart();
      isStopped = false;
    });
    afterAll(async () => {
      await publisher.close();
      await registry.stop();
    });

    async function goOffline(): Promise<void> {
      isStopped = true;
      await registry.stop({ keepFiles: true });
    }

    async function start(
      programs: Programs,
      ...flags: readonly string[]
    ): Promise<Program> {
      const policyFile = join(programs.dir(), "policy.cedar");
      const keyFile = join(programs.dir(), "key");
      await writeFile(policyFile, "permit (principal, action, resource);");
      // All servers in a test share one artifact key.
      await writeFile(keyFile, "hunter2".padEnd(32), { flag: "wx" }).catch(
        () => null,
      );
      return await programs.start([
        "--registry-ca",
        `${registry.authority}=${registry.caFile ?? ""}`,
        "--sandbox-policy-file",
        policyFile,
        "--artifact-key-file",
        keyFile,
        // Log at the most verbose level, so that the secret check covers every line.
        "--debug",
        ...flags,
      ]);
    }

    /** A step with a pull credential, which is valid by default. */
    function step(
      oci: Readonly<Record<string, string>>,
      pull: { readonly auth: string } | null = { auth: AUTH },
    ): Step {
      const config = { auths: { [registry.authority]: pull } };
      const secret = { ".dockerconfigjson": JSON.stringify(config) };
      return {
        module: { type: "OCI", oci: { credentials: "pull", ...oci } },
        credentials: { ...DATABASE, ...(pull && { pull: secret }) },
      };
    }

    /** A step whose only credential is the pull credential, for a module without a manifest. */
    function pullOnly(ref: string): Step {
      const { credentials, module } = step({ ref });
      return { module, credentials: { pull: credentials?.["pull"] ?? {} } };
    }

    /** A step without a pull credential. */
    function anonymous(ref: string): Step {
      return {
        module: { type: "OCI", oci: { ref } },
        credentials: DATABASE,
      };
    }

    const messagesOf = async (program: Program, request: Step) =>
      (await program.call(request)).messages;

    async function fatalOf(program: Program, request: Step): Promise<string> {
      const { messages, bytes } = await program.call(request);
      expect(messages).toHaveLength(1);
      const [message = ""] = messages;
      expect(message).toMatch(/^FATAL: [^\p{Cc}]*[^\p{Cc}.]$/u);
      for (const secret of SECRETS)
        expect(bytes.toString("latin1")).not.toContain(secret);
      return message;
    }

    describe("with one long-running server", () => {
      const programs = usePrograms("suite", SECRETS);
      let program: Program;
      beforeAll(async () => {
        program = await start(programs);
      });

      it("runs a pinned module with its module manifest, using the step's pull credential", async () => {
        expect(await messagesOf(program, step({ ref: pinned }))).toEqual([
          ENV_DUMP,
        ]);
      });

      it("refuses a cached module to steps that cannot pull it", async () => {
        await program.call(step({ ref: pinned }));

        const wrong = await fatalOf(
          program,
          step({ ref: pinned }, { auth: WRONG_AUTH }),
        );
        const none = await fatalOf(program, anonymous(pinned));

        const name = `FATAL: cannot resolve module: module OCI ${pinned}: ${registry.authority}`;
        expect(wrong).toMatch(`${name} refused the credential`);
        expect(none).toMatch(`${name}: the registry requires authentication`);
        expect(await messagesOf(program, step({ ref: pinned }))).toEqual([
          ENV_DUMP,
        ]);
        const codes = () =>
          program.lines("request failed").map(({ code }) => code);
        await expect
          .poll(codes)
          .toEqual(["registry-auth-failed", "registry-auth-failed"]);
      });

      it("does not pass the pull credential to the module", async () => {
        const wasm = await guest("v1/echo");
        const echo = await publisher.module("team/echo", { wasm });
        const ref = `${registry.authority}/team/echo@${echo.manifestDigest}`;

        const { messages, response, bytes } = await program.call(pullOnly(ref));

        // The module echoes its request as the response, where a credential would be an invalid
        // field.
        expect(messages).toEqual([]);
        expect(response.desired?.composite?.resource).toMatchObject({
          metadata: { name: "app" },
        });
        for (const secret of [...SECRETS, "dockerconfigjson"])
          expect(bytes.toString("latin1")).not.toContain(secret);
      });
    });

    describe("with a new server per test", () => {
      const programs = usePrograms("test", SECRETS);

      it("runs a cached pinned module after a restart while the registry is down", async () => {
        const online = await start(programs);
        await online.call(step({ ref: pinned }));
        await online.stop();
        await goOffline();
        const offline = await start(programs);

        expect(await messagesOf(offline, step({ ref: pinned }))).toEqual([
          ENV_DUMP,
        ]);
        expect(
          await fatalOf(offline, step({ ref: pinned }, { auth: WRONG_AUTH })),
        ).toContain("connection refused");
        expect(await fatalOf(offline, anonymous(pinned))).toContain(
          "connection refused",
        );
        await offline.stop();
        expect(online.lines("compiled")).toHaveLength(1);
        expect(offline.lines("compiled")).toEqual([]);
        expect(offline.lines("module loaded")).toHaveLength(1);
      });

      it("enforces expectedDigest on a tag, whether or not the registry is up", async () => {
        const ref = `${registry.authority}/team/environ-dump:v1`;
        const locked = step({ ref, expectedDigest: manifestDigest });
        const other = `sha256:${"0".repeat(64)}`;
        const broken = step({ ref, expectedDigest: other });
        const online = await start(programs);

        expect(await messagesOf(online, locked)).toEqual([ENV_DUMP]);
        expect(await fatalOf(online, broken)).toContain(
          `${manifestDigest}, module.oci.expectedDigest is ${other}`,
        );

        await online.stop();
        await goOffline();
        const offline = await start(programs);

        expect(await messagesOf(offline, locked)).toEqual([ENV_DUMP]);
        expect(await fatalOf(offline, broken)).toContain(
          `${registry.authority}: connection refused`,
        );
      });

      it("warns once when it falls back to a tag's last known digest", async () => {
        const program = await start(programs, "--allow-unpinned-tags");
        const tag = `${registry.authority}/team/environ-dump:v1`;
        const request = step({ ref: tag });

        expect(await messagesOf(program, request)).toEqual([ENV_DUMP]);
        await goOffline();
        const first = await messagesOf(program, request);
        const second = await messagesOf(program, request);

        expect(first.toSorted()).toEqual([
          ENV_DUMP,
          expect.stringMatching(
            `^WARNING: ${tag}: ${registry.authority}: .*; using ${manifestDigest}, .* last resolved to$`,
          ),
        ]);
        expect(second).toEqual([ENV_DUMP]);
      });

      it("runs the new module after its tag moves", async () => {
        const program = await start(programs, "--allow-unpinned-tags");
        const request = pullOnly(`${registry.authority}/team/moving:latest`);
        const publish = async (name: string) => {
          const wasm = await guest(name);
          await publisher.module("team/moving", { wasm, tag: "latest" });
        };

        await publish("v1/hello");
        const before = await messagesOf(program, request);
        await publish("wasi/environ-dump");
        const after = await messagesOf(program, request);

        expect(before).toEqual(["hello world"]);
        expect(after).toEqual([""]);
        await program.stop();
        expect(program.lines("tag resolves to a new digest")).toHaveLength(1);
      });

      it("refuses a registry certificate that its --registry-ca did not sign", async () => {
        const maker = createCertificateMaker();
        const caFile = maker.authority("other");
        const program = await programs.start([
          "--registry-ca",
          `${registry.authority}=${caFile}`,
        ]);
        maker.remove();

        const fatal = await fatalOf(program, step({ ref: pinned }));

        expect(fatal).toContain(
          `module OCI ${pinned}: ${registry.authority}: `,
        );
        expect(fatal).toContain("a CA in --registry-ca");
      });
    });
  },
);
