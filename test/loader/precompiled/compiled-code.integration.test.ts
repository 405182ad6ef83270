import { generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import {
  haveDockerRegistry,
  startDockerRegistry,
  type DockerRegistry,
} from "../../support/harness/registry/docker-registry.js";
import { guest } from "../../support/guests.js";
import {
  largeCustomSection,
  slowModule,
} from "../../support/hostile-modules.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import type { Program } from "../../support/harness/programs.js";
import { usePrograms } from "../../support/harness/programs.js";
import { runCli } from "../../support/harness/command.js";
import { sha256 } from "../../support/digest.js";

const GREETING = "hello world";
const USED = "using precompiled code";
const NONE = "no usable precompiled code; compiling locally";
const REFUSED = "precompiled code was rejected; compiling locally";
const ZSTD_MAGIC = "28b52ffd";
const MANIFEST = "application/vnd.oci.image.manifest.v1+json";
const INDEX = "application/vnd.oci.image.index.v1+json";

interface CodeManifest {
  readonly layers: {
    readonly digest: string;
    readonly annotations: Record<string, string>;
  }[];
}

/** The descriptors in an OCI manifest or index. */
interface Children {
  readonly config?: { readonly digest: string };
  readonly layers?: readonly { readonly digest: string }[];
  readonly manifests?: readonly { readonly digest: string }[];
}

/** Precompiled code published as a referrer in a real registry. */
describe.skipIf(!haveDockerRegistry())(
  "loader/precompiled/compiled-code",
  () => {
    const programs = usePrograms("test");
    const ci = generateKeyPairSync("ed25519");
    const untrusted = generateKeyPairSync("ed25519");
    let registry: DockerRegistry;

    beforeAll(async () => {
      registry = await startDockerRegistry();
    });
    afterAll(async () => {
      await registry.stop();
    });

    const at = (name: string) => join(programs.dir(), name);
    beforeEach(async () => {
      writeFileSync(at("ci.pem"), privatePem(ci.privateKey));
      writeFileSync(at("untrusted.pem"), privatePem(untrusted.privateKey));
      writeFileSync(at("ci.pub"), publicPem(ci.publicKey));
      writeFileSync(at("hello.wasm"), await guest("v1/hello"));
    });

    /** Pushes the module with precompiled code. */
    async function push(repository: string, key = "ci.pem") {
      const pushed = await run(
        "module",
        "push",
        at("hello.wasm"),
        `${registry.authority}/${repository}:v1`,
        "--compiled-code-key",
        at(key),
      );
      expect(pushed.code, pushed.stderr).toBe(0);
      return pushed.stdout.split("\n", 1)[0] ?? "";
    }

    const startTrusting = (...flags: readonly string[]) =>
      programs.start(["--compiled-code-public-key", at("ci.pub"), ...flags]);

    const call = async (program: Program, ref: string) =>
      (await program.call({ module: { type: "OCI", oci: { ref } } })).messages;

    async function get(path: string, accept = INDEX) {
      const url = `http://${registry.authority}/v2/${path}`;
      const response = await fetch(url, { headers: { accept } });
      return (await response.json()) as unknown;
    }

    /** Reads the index at the referrers tag, because this registry has no referrers API. */
    async function referrersOf(ref: string) {
      const [repository = "", digest = ""] = ref
        .slice(ref.indexOf("/") + 1)
        .split(":v1@");
      const tag = digest.replace(":", "-");
      const path = `${repository}/manifests/${tag}`;
      const { manifests } = (await get(path)) as {
        manifests: { digest: string; artifactType?: string }[];
      };
      return { repository, path, manifests };
    }

    async function put(path: string, type: string, value: object) {
      const url = `http://${registry.authority}/v2/${path}`;
      const body = JSON.stringify(value);
      const headers = { "content-type": type };
      const response = await fetch(url, { method: "PUT", headers, body });
      expect(response.status).toBe(201);
      return response.headers.get("docker-content-digest") ?? "";
    }

    let original: Promise<string> | undefined;
    /** Pushes the module with precompiled code once for the whole suite. */
    const pushOriginal = () => (original ??= push("original"));

    /** Copies the original to a new repository, which is much faster than another push. */
    async function copy(repository: string, withCode = true): Promise<string> {
      const ref = await pushOriginal();
      const base = `http://${registry.authority}/v2`;
      async function copyManifest(reference: string, type: string) {
        const source = await fetch(`${base}/original/manifests/${reference}`, {
          headers: { accept: type },
        });
        const body = await source.text();
        const {
          config,
          layers = [],
          manifests = [],
        } = JSON.parse(body) as Children;
        for (const { digest } of manifests)
          await copyManifest(digest, MANIFEST);
        for (const { digest } of config ? [config, ...layers] : []) {
          const mount = `${base}/${repository}/blobs/uploads/?mount=${digest}&from=original`;
          expect((await fetch(mount, { method: "POST" })).status).toBe(201);
        }
        const target = await fetch(
          `${base}/${repository}/manifests/${reference}`,
          {
            method: "PUT",
            headers: { "content-type": type },
            body,
          },
        );
        expect(target.status).toBe(201);
      }
      await copyManifest("v1", MANIFEST);
      const referrersTag = ref.slice(ref.indexOf("@") + 1).replace(":", "-");
      if (withCode) await copyManifest(referrersTag, INDEX);
      return ref.replace("/original:", `/${repository}:`);
    }

    /** Replaces the published code artifact with an edited copy. */
    async function change(
      ref: string,
      edit: (manifest: CodeManifest) => void,
    ): Promise<void> {
      const { manifests, path, repository } = await referrersOf(ref);
      const [entry] = manifests;
      const manifestPath = `${repository}/manifests/${entry?.digest ?? ""}`;
      const manifest = (await get(manifestPath, MANIFEST)) as CodeManifest;
      edit(manifest);
      const text = JSON.stringify(manifest);
      const digest = sha256(text);
      await put(`${repository}/manifests/${digest}`, MANIFEST, manifest);
      await put(path, INDEX, {
        schemaVersion: 2,
        mediaType: INDEX,
        manifests: [{ ...entry, digest, size: text.length }],
      });
    }

    it("serves a precompiled module that the memory budget could not compile", async () => {
      writeFileSync(at("hello.wasm"), largeCustomSection(20e6));
      const ref = await push("large");

      const program = await startTrusting(
        "--memory-budget=1Gi",
        "--max-total-compile-memory=16",
      );

      expect(await call(program, ref)).toEqual([]);
      await program.logged(USED);
    });

    it("a server with an empty cache uses precompiled code instead of compiling", async () => {
      const ref = await pushOriginal();
      for (const cacheDir of ["a", "b"]) {
        const program = await startTrusting("--cache-dir", at(cacheDir));

        expect(await call(program, ref)).toEqual([GREETING]);
        await program.stop();
        expect(program.lines(USED)).toHaveLength(1);
        expect(program.lines("compiled")).toEqual([]);
      }
    });

    /** Returns `ref` behind a proxy that sends compressed code only after `release` is called. */
    async function withStalledCode(ref: string) {
      const proxy = await startScriptedRegistry();
      onTestFinished(() => proxy.stop());
      let release = () => undefined;
      const released = new Promise((resolve) => (release = resolve));
      /** Only the body waits, because headers must arrive within 5 s. */
      async function* afterRelease(body: Buffer) {
        await released;
        yield body;
      }
      proxy.intercept(async ({ path, headers: { accept = "*/*" } }) => {
        const response = await fetch(`http://${registry.authority}${path}`, {
          headers: { accept },
        });
        const body = Buffer.from(await response.arrayBuffer());
        const isCode = body.toString("hex", 0, 4) === ZSTD_MAGIC;
        return {
          status: response.status,
          headers: Object.fromEntries(response.headers),
          body: isCode ? afterRelease(body) : body,
        };
      });
      return { ref: ref.replace(registry.authority, proxy.authority), release };
    }

    it.each([
      ["the compile", []],
      [
        "the optimizing compile after a baseline compile",
        ["--fast-first-compile"],
      ],
    ])("kills %s when a slow download finishes first", async (_name, flags) => {
      writeFileSync(at("hello.wasm"), slowModule(3e6));
      const { ref, release } = await withStalledCode(await push("slow"));
      const program = await startTrusting(...flags);
      const response = call(program, ref);
      await expect.poll(() => optimizingCompilers(program.pid)).toHaveLength(1);
      // A stopped compiler cannot win, however slow the download is.
      process.kill(optimizingCompilers(program.pid)[0], "SIGSTOP");

      release();

      expect(await response).toEqual([]);
      await program.logged(USED);
      await expect.poll(() => optimizingCompilers(program.pid)).toEqual([]);
      expect(await call(program, ref)).toEqual([]);
      await program.stop();
      expect(program.lines("compiled")).toHaveLength(flags.length);
      expect(program.lines("compile failed")).toEqual([]);
      expect(
        program.lines("optimized compile failed; keeping baseline code"),
      ).toEqual([]);
    });

    it.each(["render", "module compare"])(
      "`%s` reports precompiled code for which it has no key",
      async (command) => {
        writeFileSync(at("other.pub"), publicPem(untrusted.publicKey));
        const type = { apiVersion: "example.org/v1", kind: "XApp" };
        writeFileSync(
          at("xr.json"),
          JSON.stringify({ ...type, metadata: { name: "a" } }),
        );
        let runs = 0;
        async function stderrOf(ref: string, ...flags: string[]) {
          const input = {
            apiVersion: "wasm.fn.crossplane.io/v1",
            kind: "Input",
            module: { type: "OCI", oci: { ref } },
          };
          const pipeline = [
            { step: "a", functionRef: { name: "function-wasm" }, input },
          ];
          writeFileSync(
            at("composition.json"),
            JSON.stringify({
              apiVersion: "apiextensions.crossplane.io/v1",
              kind: "Composition",
              metadata: { name: "a" },
              spec: { compositeTypeRef: type, mode: "Pipeline", pipeline },
            }),
          );
          const args =
            command === "render"
              ? ["render", at("xr.json"), at("composition.json")]
              : [
                  "module",
                  "compare",
                  ref,
                  ref,
                  "--xrs",
                  at("xr.json"),
                  "--composition",
                  at("composition.json"),
                ];
          const { code, stderr } = await runIn(
            { XDG_CACHE_HOME: at(`cache-${runs++}`) },
            ...args,
            ...flags,
          );
          expect(code, stderr).toBe(0);
          return stderr;
        }
        const ref = await pushOriginal();
        const flag = "--compiled-code-public-key";

        expect(await stderrOf(ref)).toContain(
          `has precompiled code, but no key was given: pass ${flag}`,
        );
        expect(await stderrOf(ref, flag, at("other.pub"))).toContain(
          `no key of ${flag} has signed it`,
        );
        expect(await stderrOf(ref, flag, at("ci.pub"))).not.toContain(
          "precompiled",
        );
        expect(await stderrOf(await copy("bare", false))).not.toContain(
          "precompiled",
        );
      },
    );

    it("compiles once when pushing to several repositories, and again if the local copy is corrupt", async () => {
      const env = { XDG_CACHE_HOME: at("cache-home") };
      const publish = async (repository: string) => {
        const { code, stderr, stdout } = await runIn(
          env,
          "module",
          "push",
          at("hello.wasm"),
          `${registry.authority}/${repository}:v1`,
          "--compiled-code-key",
          at("ci.pem"),
        );
        expect(code, stderr).toBe(0);
        const wasCompiled = / for x86-64-v2$/mu.test(stderr);
        return { wasCompiled, ref: stdout.split("\n", 1)[0] ?? "" };
      };

      expect(await publish("first")).toMatchObject({ wasCompiled: true });
      const second = await publish("second");
      expect(second).toMatchObject({ wasCompiled: false });
      expect(await call(await startTrusting(), second.ref)).toEqual([GREETING]);
      const kept = readdirSync(env.XDG_CACHE_HOME, { recursive: true })
        .map(String)
        .filter((name) => name.endsWith(".packed.plain"));
      expect(kept).toHaveLength(1);
      for (const name of kept)
        writeFileSync(join(env.XDG_CACHE_HOME, name), "something else");
      expect(await publish("third")).toMatchObject({ wasCompiled: true });
    });

    it("publishes precompiled code only once for an existing module", async () => {
      const target = `${registry.authority}/later:v1`;
      const ref = await copy("later", false);
      const compile = () =>
        run("module", "compile", target, "--compiled-code-key", at("ci.pem"));

      expect((await compile()).code).toBe(0);
      const before = await referrersOf(ref);
      const again = await compile();

      expect(again.stderr).toContain("precompiled code already exists");
      expect(await referrersOf(ref)).toEqual(before);
      const inspected = await run("module", "inspect", target);
      expect(inspected.stdout).toMatch(
        /^compiled code: wasmtime \d+\.\d+\.\d+, \S+; usable by this version/mu,
      );
      expect(await call(await startTrusting(), ref)).toEqual([GREETING]);
    });

    it("adds precompiled code without removing the module's other referrers", async () => {
      const ref = await copy("shared", false);
      const digest = ref.split("@")[1] ?? "";
      const theirs = {
        mediaType: MANIFEST,
        digest,
        size: 1,
        artifactType: "x",
        // As large as the entries of 1,000 attestations.
        annotations: { padding: "x".repeat(400_000) },
      };
      await put(`shared/manifests/${digest.replace(":", "-")}`, INDEX, {
        schemaVersion: 2,
        mediaType: INDEX,
        manifests: [theirs],
      });

      await push("shared");

      const { manifests } = await referrersOf(ref);
      expect(manifests).toHaveLength(2);
      expect(manifests[0]).toEqual(theirs);
      expect(await call(await startTrusting(), ref)).toEqual([GREETING]);
    });

    const refused = [
      {
        name: "no precompiled code is published",
        prepare: () => copy("none", false),
        line: NONE,
      },
      {
        name: "the precompiled code is signed by an untrusted key",
        prepare: () => push("untrusted", "untrusted.pem"),
        line: REFUSED,
      },
      {
        name: "the precompiled code is for another runtime",
        prepare: async () => {
          const ref = await copy("versions");
          await change(ref, (manifest) => {
            rewriteStatements(manifest, ci.privateKey, {
              compatibilityHash: "0",
            });
          });
          return ref;
        },
        line: NONE,
      },
      {
        name: "the statement for the precompiled code was re-signed by an untrusted key",
        prepare: async () => {
          const ref = await copy("changed");
          await change(ref, (manifest) => {
            rewriteStatements(manifest, untrusted.privateKey, {});
          });
          return ref;
        },
        line: REFUSED,
      },
      {
        name: "the code does not match the signed digest",
        prepare: async () => {
          const ref = await copy("bytes");
          await change(ref, (manifest) => {
            const digest = `sha256:${"0".repeat(64)}`;
            rewriteStatements(manifest, ci.privateKey, { digest });
          });
          return ref;
        },
        line: REFUSED,
      },
      {
        name: "the statement for the precompiled code specifies the wrong module kind",
        prepare: async () => {
          const ref = await copy("kinds");
          await change(ref, (manifest) => {
            rewriteStatements(manifest, ci.privateKey, { kind: "component" });
          });
          return ref;
        },
        line: REFUSED,
      },
      {
        name: "the statement for the precompiled code is for another module",
        prepare: async () => {
          const ref = await copy("modules");
          await change(ref, (manifest) => {
            const module = `sha256:${"0".repeat(64)}`;
            rewriteStatements(manifest, ci.privateKey, { module });
          });
          return ref;
        },
        line: NONE,
      },
    ];
    it.each(refused)(
      "compiles the module locally when $name",
      async ({ line, prepare }) => {
        const ref = await prepare();
        const program = await startTrusting();

        expect(await call(program, ref)).toEqual([GREETING]);
        await program.stop();

        expect(program.lines(line)).toHaveLength(1);
        expect(program.lines("compiled")).toHaveLength(1);
        expect(program.lines(USED)).toEqual([]);
      },
    );

    it("removes precompiled code from memory and disk when its key is no longer trusted", async () => {
      const ref = await pushOriginal();
      const program = await startTrusting();
      expect(await call(program, ref)).toEqual([GREETING]);
      const kept = () =>
        readdirSync(at("cache/compiled"), { recursive: true }).filter((name) =>
          String(name).includes(".by-"),
        );
      expect(kept()).toHaveLength(1);

      writeFileSync(at("ci.pub"), publicPem(untrusted.publicKey));
      await program.logged("reloaded the public keys for precompiled code");
      await expect.poll(kept).toEqual([]);

      expect(await call(program, ref)).toEqual([GREETING]);
      await program.stop();
      expect(program.lines("compiled")).toHaveLength(1);
    });

    it("does not load precompiled code from disk after a restart without --compiled-code-public-key", async () => {
      const ref = await pushOriginal();
      const flags = ["--trust-cache-dir"];
      const before = await startTrusting(...flags);
      await call(before, ref);
      await before.stop();

      const program = await programs.start(flags);
      expect(await call(program, ref)).toEqual([GREETING]);
      await program.stop();

      expect(program.lines("compiled")).toHaveLength(1);
    });

    it.each([
      {
        name: "--cpu without --compiled-code-key",
        flags: ["--cpu", "x86-64-v2"],
        want: "--cpu requires --compiled-code-key",
      },
      {
        name: "a public key as --compiled-code-key",
        flags: ["--compiled-code-key", "ci.pub"],
        want: "expected an Ed25519 private key in PEM, got a public key",
      },
      {
        name: "an unknown --cpu value",
        flags: ["--compiled-code-key", "ci.pem", "--cpu", "z80"],
        want: '--cpu: expected x86-64-v3, x86-64-v2, got "z80"',
      },
    ])(
      "module push reports a usage error for $name",
      async ({ flags, want }) => {
        const files = flags.map((flag) =>
          flag.startsWith("ci.") ? at(flag) : flag,
        );
        const pushed = await run(
          "module",
          "push",
          at("hello.wasm"),
          `${registry.authority}/wrong:v1`,
          ...files,
        );

        expect(pushed.code).toBe(2);
        expect(pushed.stderr).toContain(want);
      },
    );
  },
);

/** Changes fields of every statement in a code manifest, and signs it again with `key`. */
function rewriteStatements(
  { layers }: CodeManifest,
  key: KeyObject,
  changed: Readonly<Record<string, string>>,
): void {
  for (const { annotations } of layers) {
    for (const [name, text] of Object.entries(annotations)) {
      const envelope = JSON.parse(text) as {
        payload: string;
        payloadType: string;
      };
      const statement = JSON.parse(
        Buffer.from(envelope.payload, "base64").toString(),
      ) as object;
      const payload = Buffer.from(JSON.stringify({ ...statement, ...changed }));
      const { payloadType } = envelope;
      const head = `DSSEv1 ${payloadType.length} ${payloadType} ${payload.length} `;
      const signed = Buffer.concat([Buffer.from(head), payload]);
      annotations[name] = JSON.stringify({
        payload: payload.toString("base64"),
        payloadType,
        signatures: [{ sig: sign(null, signed, key).toString("base64") }],
      });
    }
  }
}

/** The process IDs of a server's Cranelift compiles. */
function optimizingCompilers(pid: number): number[] {
  return readdirSync("/proc")
    .map(Number)
    .filter((id) => {
      try {
        const read = (file: string) =>
          readFileSync(`/proc/${id}/${file}`, "utf8");
        return (
          read("status").includes(`PPid:\t${pid}\n`) &&
          read("cmdline").includes('"quick":false')
        );
      } catch {
        return false;
      }
    });
}

function run(...args: readonly string[]) {
  return runIn({}, ...args);
}

function runIn(env: NodeJS.ProcessEnv, ...args: readonly string[]) {
  return runCli(args, { env });
}

function privatePem(key: KeyObject): string {
  return key.export({ type: "pkcs8", format: "pem" }).toString();
}

function publicPem(key: KeyObject): string {
  return key.export({ type: "spki", format: "pem" }).toString();
}
