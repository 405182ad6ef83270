import { readFileSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import type { JsonObject } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

import {
  DOCKER_REGISTRY_LOGIN,
  haveDockerRegistry,
  startDockerRegistry,
  type DockerRegistry,
} from "../support/harness/registry/docker-registry.js";
import { guest } from "../support/guests.js";
import { missingTool } from "../support/tools.js";
import type { Step } from "../support/harness/steps.js";
import { usePrograms, type Program } from "../support/harness/programs.js";
import { runCli } from "../support/harness/command.js";

const DOC = readFileSync(
  new URL("../../docs/registries.md", import.meta.url),
  "utf8",
);
const { username, password } = DOCKER_REGISTRY_LOGIN;
const GREETING = "hello world";

/** The parsed output of `module push`. */
interface Pushed {
  /** The reference, including the digest. */
  readonly ref: string;
  readonly digest: string;
  /** The `module:` block to paste into a Composition. */
  readonly module: JsonObject;
}

/** A pipeline step from the documentation. */
interface DocumentedStep {
  readonly credentials: readonly {
    readonly name: string;
    readonly secretRef: { readonly namespace: string; readonly name: string };
  }[];
  readonly input: { readonly module: JsonObject };
}

/** End to end: pushes a module to a private registry, then runs it as Crossplane would. */
describe.skipIf(!haveDockerRegistry() || missingTool("openssl"))(
  "docs/registries",
  () => {
    const programs = usePrograms("suite", [password]);
    let registry: DockerRegistry;
    let program: Program;

    beforeAll(async () => {
      registry = await startDockerRegistry({
        auth: DOCKER_REGISTRY_LOGIN,
        tls: true,
      });
      await mkdir(join(programs.dir(), "docker"));
      await writeFile(
        join(programs.dir(), "docker/config.json"),
        dockerConfigFor(registry.authority),
      );
      program = await programs.start([
        "--registry-ca",
        `${registry.authority}=${registry.caFile ?? ""}`,
      ]);
    });
    afterAll(async () => {
      await registry.stop();
    });

    async function push(
      guestName: string,
      tag: string,
      ...flags: readonly string[]
    ): Promise<Pushed> {
      const file = join(programs.dir(), "greeter.wasm");
      await writeFile(file, await guest(guestName));
      const ref = `${registry.authority}/example/greeter:${tag}`;
      const env = {
        DOCKER_CONFIG: join(programs.dir(), "docker"),
        REGISTRY_CA: `${registry.authority}=${registry.caFile ?? ""}`,
      };
      const written = await runCli(["module", "push", file, ref, ...flags], {
        env,
      });
      expect(written.code, written.stderr).toBe(0);
      const [pinned = "", ...blocks] = written.stdout.split("\n\n");
      // With --replace, the command prints no block.
      const { module } = (parse(blocks.join("\n\n")) ?? {}) as {
        module: JsonObject;
      };
      return { ref: pinned, digest: pinned.split("@")[1] ?? "", module };
    }

    it("runs a private module with the exact commands and step from the documentation", async () => {
      const { digest } = await push("v1/hello", "documented");
      const ref = `${registry.authority}/example/greeter@${digest}`;
      // Fill in the documentation's placeholders: the registry, the login and the digest.
      const { step, secret } = privateRegistryOf(
        DOC.replaceAll("ghcr.io/example/greeter@sha256:2f1d…", ref)
          .replaceAll("ghcr.io", registry.authority)
          .replace("--docker-username=me", `--docker-username=${username}`)
          .replace('"$TOKEN"', password),
      );
      const named = step.credentials.map(({ name, secretRef }) => {
        expect(secretRef).toEqual(secret.ref);
        return [name, secret.data] as const;
      });

      const { messages } = await program.call({
        module: step.input.module,
        credentials: Object.fromEntries(named),
      });

      expect(messages).toEqual([GREETING]);
    });

    it("runs a private module with the step that --replace and --pull-secret write", async () => {
      const file = join(programs.dir(), "composition.yaml");
      const pipeline = [{ step: "greet", functionRef: { name: "hello" } }];
      await writeFile(
        file,
        stringify({
          apiVersion: "apiextensions.crossplane.io/v1",
          kind: "Composition",
          spec: { pipeline },
        }),
      );

      await push(
        "v1/hello",
        "switched",
        `--pin=${file}`,
        "--replace=hello",
        "--pull-secret=crossplane-system/registry",
      );
      const [step] = parse(readFileSync(file, "utf8")).spec.pipeline;
      const { messages } = await program.call({
        module: step.input.module,
        compositionPolicy: step.input.compositionPolicy,
        credentials: {
          [step.credentials[0].name]: {
            ".dockerconfigjson": dockerConfigFor(registry.authority),
          },
        },
      });

      expect(messages).toEqual([GREETING]);
    });

    it("runs the snippet that push prints, and accepts its digest as the tag's expectedDigest", async () => {
      const { digest, module, ref } = await push("v1/hello", "v1");
      const tag = `${registry.authority}/example/greeter:v1`;
      const zeros = `sha256:${"0".repeat(64)}`;

      const pasted = await program.call(withLogin(module));
      const locked = await program.call(withExpectedDigest(tag, digest));
      const other = await program.call(withExpectedDigest(tag, zeros));

      expect(ref).toBe(`${tag}@${digest}`);
      expect([pasted.messages, locked.messages]).toEqual([
        [GREETING],
        [GREETING],
      ]);
      expect(other.messages).toEqual([
        expect.stringMatching(
          `^FATAL: .*${digest}, module.oci.expectedDigest is ${zeros}`,
        ),
      ]);
    });

    it("fails a step with expectedDigest after its tag moves, while a pinned step keeps working", async () => {
      const first = await push("v1/hello", "moving");
      const tag = `${registry.authority}/example/greeter:moving`;
      const before = await program.call(withExpectedDigest(tag, first.digest));
      const second = await push("v1/echo", "moving", "--overwrite");

      const after = await program.call(withExpectedDigest(tag, first.digest));
      const pinned = await program.call(withLogin(first.module));

      expect(before.messages).toEqual([GREETING]);
      expect(second.digest).not.toBe(first.digest);
      expect(after.messages).toEqual([
        expect.stringMatching(
          `^FATAL: .*${second.digest}, module.oci.expectedDigest is ${first.digest}`,
        ),
      ]);
      expect(after.response.desired).toBeUndefined();
      expect(pinned.messages).toEqual([GREETING]);
    });

    /** A step with the given `module:` block and the pull credential. */
    function withLogin({ type, oci }: JsonObject): Step {
      return {
        module: {
          ...(type === undefined ? {} : { type }),
          oci: { ...(oci as JsonObject), credentials: "pull" },
        },
        credentials: {
          pull: { ".dockerconfigjson": dockerConfigFor(registry.authority) },
        },
      };
    }

    function withExpectedDigest(ref: string, expectedDigest: string): Step {
      return withLogin({ type: "OCI", oci: { ref, expectedDigest } });
    }
  },
);

/** A Docker config in the format of `kubectl create secret docker-registry` and `docker login`. */
function dockerConfigFor(server: string): string {
  const login = {
    username,
    password,
    auth: btoa(`${username}:${password}`),
  };
  return JSON.stringify({ auths: { [server]: login } });
}

/** Extracts the Secret and the pipeline step from the documentation. */
function privateRegistryOf(doc: string) {
  const command =
    /kubectl create secret docker-registry (?<name>\S+) --namespace (?<namespace>\S+) \\\n +--docker-server=(?<server>\S+) --docker-username=(?<user>\S+) --docker-password="?(?<word>[^\s"]+)"?\n/u.exec(
      doc,
    )?.groups;
  const text = /```yaml\n(?<step>- step: [\s\S]*?)```/u.exec(doc)?.groups;
  const [step] = parse(text?.["step"] ?? "[]") as DocumentedStep[];
  if (command === undefined || step === undefined)
    throw new Error("the documentation shows no private registry");
  expect([command["user"], command["word"]]).toEqual([username, password]);
  return {
    step,
    secret: {
      ref: { namespace: command["namespace"], name: command["name"] },
      data: {
        ".dockerconfigjson": dockerConfigFor(command["server"] ?? ""),
      },
    },
  };
}
