import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { customSection } from "../../../../bench/guests.js";
import {
  type DockerRegistry,
  startDockerRegistry,
} from "../../../support/harness/registry/docker-registry.js";
import { guest } from "../../../support/guests.js";
import { missingTool } from "../../../support/tools.js";
import { usePrograms } from "../../../support/harness/programs.js";
import { runCli } from "../../../support/harness/command.js";

const SIGN = ["--compiled-code-key", "ci.pem"];
const CHECK = ["--check", "--compiled-code-public-key", "ci.pub"];
const OTHER_DIGEST = `sha256:${"a".repeat(64)}`;

function composition(...modules: object[]) {
  const pipeline = modules.map((module, index) => ({
    step: `s${index}`,
    functionRef: { name: "function-wasm" },
    input: { apiVersion: "wasm.fn.crossplane.io/v1", kind: "Input", module },
  }));
  const apiVersion = "apiextensions.crossplane.io/v1";
  return { apiVersion, kind: "Composition", spec: { pipeline } };
}

const oci = (ref: string, expectedDigest?: string) => ({
  type: "OCI",
  oci: { ref, expectedDigest },
});

describe.skipIf(missingTool("docker-registry"))(
  "module compile with Compositions",
  () => {
    const programs = usePrograms("test");
    let registry: DockerRegistry;
    beforeAll(async () => {
      registry = await startDockerRegistry();
    });
    afterAll(() => registry.stop());

    const write = (name: string, content: string | Uint8Array) =>
      writeFileSync(join(programs.dir(), name), content);
    function writeKeys(): void {
      const { privateKey, publicKey } = generateKeyPairSync("ed25519");
      write("ci.pem", privateKey.export({ type: "pkcs8", format: "pem" }));
      write("ci.pub", publicKey.export({ type: "spki", format: "pem" }));
    }
    beforeEach(writeKeys);

    const run = (args: readonly string[], stdin = "") =>
      runCli(["module", ...args], { cwd: programs.dir(), stdin });

    /** Pushes a module and returns its reference, including the digest. */
    async function push(name: string, variant = name): Promise<string> {
      const wasm = [await guest("v1/hello"), customSection(variant)];
      write("module.wasm", Buffer.concat(wasm));
      const target = `${registry.authority}/${name}:v1`;
      const pushed = await run(["push", "module.wasm", target, "--overwrite"]);
      return pushed.stdout.split("\n", 1)[0];
    }

    it("compiles each distinct module in `kubectl get compositions -o yaml` output once", async () => {
      const [one, two] = [await push("one"), await push("two")];
      const items = [
        composition(oci(one), { from: "spec.hook" }),
        composition(oci(two), oci(one), { type: "Path", path: "a.wasm" }),
      ];
      const list = stringify({ apiVersion: "v1", kind: "List", items });

      const before = await run(["compile", "-", ...CHECK], list);
      const compiled = await run(["compile", "-", ...SIGN], list);
      const after = await run(["compile", "-", ...CHECK], list);

      expect(before.code).toBe(1);
      expect(before.stdout.match(/: missing for /gu)).toHaveLength(2);
      expect(compiled).toMatchObject({
        code: 0,
        stdout: `${one}: published\n${two}: published\n`,
      });
      expect(compiled.stderr).toMatch(/step s1: skipped: .*module\.from/u);
      expect(compiled.stderr).toMatch(/step s2: skipped: .*"Path"/u);
      expect(after).toMatchObject({
        code: 0,
        stdout: `${one}: up to date\n${two}: up to date\n`,
      });
      expect(after.stderr).not.toContain("pulling");
      const key = join(programs.dir(), "ci.pub");
      const server = await programs.start(["--compiled-code-public-key", key]);
      for (const ref of [one, two]) {
        const step = { module: { type: "OCI", oci: { ref } } };
        expect((await server.call(step)).messages).toEqual(["hello world"]);
      }
      await server.stop();
      expect(server.lines("compiled")).toEqual([]);
    });

    it("compiles the module that expectedDigest identifies after its tag has moved", async () => {
      const pinned = await push("moved");
      const [tag, digest] = pinned.split("@");
      await push("moved", "newer");
      mkdirSync(join(programs.dir(), "apis"));
      write("apis/app.yaml", stringify(composition(oci(tag, digest))));

      await run(["compile", "apis", ...SIGN]);

      expect(
        await run(["compile", pinned, tag, "--check", ...SIGN]),
      ).toMatchObject({
        code: 1,
        stdout: expect.stringMatching(/: up to date\n.*:v1: missing for /u),
      });
    });

    it("--check ignores code signed by another key", async () => {
      const ref = await push("rotated");
      expect(await run(["compile", ref, ...SIGN])).toMatchObject({
        code: 0,
        stdout: "",
      });
      writeKeys();

      expect((await run(["compile", ref, ...CHECK])).code).toBe(1);
    });

    it("continues after a module that fails, and names its step", async () => {
      const gone = `${registry.authority}/gone@${OTHER_DIGEST}`;
      const ref = await push("after");
      write("app.yaml", stringify(composition(oci(gone), oci(ref))));

      const { code, stderr, stdout } = await run([
        "compile",
        "app.yaml",
        ...SIGN,
      ]);

      expect(code).toBe(2);
      expect(stdout).toBe(`${gone}: failed\n${ref}: published\n`);
      expect(stderr).toMatch(/app\.yaml:\d+: step s0: /u);
    });

    it("reports every invalid file", async () => {
      for (const name of ["a.yaml", "b.yaml"]) write(name, "spec: [");

      const result = await run(["compile", "a.yaml", "b.yaml", ...CHECK]);

      expect(result).toMatchObject({
        code: 2,
        stderr: expect.stringMatching(/a\.yaml.*\n.*b\.yaml/u),
      });
    });

    it.each([
      ["a missing file", ["nope.yaml", ...CHECK], "", "nope.yaml"],
      ["empty stdin", ["-", ...CHECK], "", "nothing to compile"],
      [
        "a Composition that has only module.from steps",
        ["-", ...CHECK],
        composition({ from: "spec.hook" }),
        "nothing to compile",
      ],
      [
        "a malformed expectedDigest",
        ["-", ...CHECK],
        composition(oci("127.0.0.1:1/a:v1", "latest")),
        "step s0: module.oci.expectedDigest: ",
      ],
      [
        "an expectedDigest that differs from the digest in ref",
        ["-", ...CHECK],
        composition(oci(`127.0.0.1:1/a@${OTHER_DIGEST}`, "sha256:b")),
        "expected the digest of ref",
      ],
      [
        "--check without a key",
        ["127.0.0.1:1/a:v1", "--check"],
        "",
        "--compiled-code-public-key or --compiled-code-key is required",
      ],
      [
        "publishing with a public key",
        ["127.0.0.1:1/a:v1", ...CHECK.slice(1)],
        "",
        ": --compiled-code-key is required",
      ],
    ])("refuses %s", async (_, args, input, want) => {
      const result = await run(["compile", ...args], input && stringify(input));

      expect(result).toMatchObject({
        code: 2,
        stdout: "",
        stderr: expect.stringContaining(want),
      });
    });
  },
);
