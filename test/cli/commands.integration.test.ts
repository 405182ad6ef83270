import { generateKeyPairSync } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  haveDockerRegistry,
  startDockerRegistry,
} from "../support/harness/registry/docker-registry.js";
import { guest } from "../support/guests.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../support/harness/registry/scripted-registry.js";
import {
  createSigner,
  keysFile,
} from "../admission/signed-manifests/signing.js";
import { newKey, signedPayload } from "../loader/signatures/signing.js";
import { usePrograms } from "../support/harness/programs.js";
import { useInProcessWorkspace } from "../support/harness/in-process.js";
import { inputOf, withBuckets, xr } from "../support/buckets.js";

const REGISTRY_FLAGS = [
  "--insecure-registry",
  "--registry-ca",
  "--registry-token-server",
];
const MIRROR_FLAGS = ["--registry-mirror", "--registry-mirror-only"];
const ADMISSION_FLAGS = [
  "--sandbox-policy-file",
  "--cosign-key",
  "--cosign-trusted-root",
  "--compiled-code-public-key",
  "--signed-manifests",
  "--signed-manifest-keys",
  "--host-coordinate",
];

/**
 * Every command. `args` may name the module as $REF, or through the files $ID.composition and
 * $ID.recording. `module compile` and `module push` write to a registry, and have their own test below.
 */
const COMMANDS = [
  { name: "serve", pulls: true, admits: true, args: "" },
  {
    name: "validate",
    pulls: true,
    admits: true,
    args: "--resolve $ID.composition",
  },
  {
    name: "render",
    pulls: true,
    admits: true,
    args: "xr.json $ID.composition",
  },
  {
    name: "module compare",
    pulls: true,
    admits: true,
    args: "$REF $REF --xrs xr.json --composition $ID.composition",
  },
  { name: "module explain", pulls: true, admits: true, args: "$ID.recording" },
  { name: "module run", pulls: false, admits: true, args: "hello.wasm" },
  {
    name: "module pull",
    pulls: true,
    admits: false,
    args: "$REF --output-file $ID.wasm",
  },
  { name: "module inspect", pulls: true, admits: false, args: "$REF" },
  { name: "module step", pulls: true, admits: false, args: "$REF" },
  { name: "pin", pulls: true, admits: false, args: "$ID.composition" },
  { name: "module compile", pulls: true, admits: false, args: null },
  { name: "module push", pulls: false, admits: false, args: null },
  { name: "module build", pulls: false, admits: false, args: null },
  { name: "module init", pulls: false, admits: false, args: null },
  { name: "module recorded", pulls: false, admits: false, args: null },
  { name: "manifest", pulls: false, admits: false, args: null },
];
type Row = (typeof COMMANDS)[number];

const pulling = COMMANDS.filter(({ args, pulls }) => pulls && args !== null);
const admitting = COMMANDS.filter(({ admits }) => admits);
const named = (...names: string[]) =>
  COMMANDS.filter(({ name }) => names.includes(name));

const desk = withBuckets(useInProcessWorkspace());
const programs = usePrograms("suite");
const key = newKey();
let origin: ScriptedRegistry;
let mirror: ScriptedRegistry;
let wasm: Uint8Array;
let count = 0;

beforeAll(async () => {
  [origin, mirror] = await Promise.all([
    startScriptedRegistry(),
    startScriptedRegistry(),
  ]);
  wasm = await guest("v1/hello");
  desk.write("hello.wasm", wasm);
  desk.write("xr.json", xr("team-a/logs"));
  desk.write(
    "cosign.pub",
    key.publicKey.export({ type: "spki", format: "pem" }),
  );
  desk.write(
    "cosign.key",
    key.privateKey.export({ type: "pkcs8", format: "pem" }),
  );
  desk.write(
    "signed.cedar",
    'permit (principal, action == Action::"requireSignature", resource);',
  );
  desk.write("keys.yaml", keysFile([createSigner()], ["example-org"]));
  desk.write("inbox/.keep", "");
});
afterAll(() => Promise.all([origin.stop(), mirror.stop()]));

/**
 * Publishes the module under a new repository. The returned reference always names the origin
 * registry, not the mirror.
 */
function publish({ to = origin, signed = false } = {}) {
  const id = `m${++count}`;
  const repository = `acme/${id}`;
  const { manifestDigest } = to.addModule(repository, { wasm, tag: "v1" });
  if (signed) {
    const { signature, text } = signedPayload(manifestDigest, key);
    const blob = (mediaType: string, content: string) => ({
      mediaType,
      digest: to.addBlob(Buffer.from(content)),
      size: content.length,
    });
    const layer = {
      ...blob("application/vnd.dev.cosign.simplesigning.v1+json", text),
      annotations: { "dev.cosignproject.cosign/signature": signature },
    };
    to.addManifest(
      repository,
      {
        schemaVersion: 2,
        mediaType: "application/vnd.oci.image.manifest.v1+json",
        config: blob("application/vnd.oci.image.config.v1+json", "{}"),
        layers: [layer],
      },
      `${manifestDigest.replace(":", "-")}.sig`,
    );
  }
  const ref = `${origin.authority}/${repository}:v1`;
  const module = { type: "OCI", oci: { ref, expectedDigest: manifestDigest } };
  desk.record(`${id}.recording`, { module: "hello.wasm", input: { module } });
  desk.write(`${id}.composition`, {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: id },
    spec: {
      compositeTypeRef: { apiVersion: "example.org/v1", kind: "XBucket" },
      mode: "Pipeline",
      pipeline: [
        {
          step: "run",
          functionRef: { name: "function-wasm" },
          input: inputOf({ module }),
        },
      ],
    },
  });
  const requestsAt = ({ requests }: ScriptedRegistry) =>
    requests.filter(({ path }) => path.startsWith(`/v2/${repository}/`));
  return { id, module, ref, repository, requestsAt };
}

/** Runs a command on a module. The server is started and called once. */
async function use(
  { args, name }: Row,
  { id, module, ref }: ReturnType<typeof publish>,
  flags: string[] = [],
  env = {},
) {
  if (name === "serve") {
    const server = await programs.start([
      ...flags,
      `--cache-dir=${desk.at(`${id}.cache`)}`,
    ]);
    const { messages } = await server.call({ module });
    await server.stop();
    const audited = server.lines(
      "--signed-manifests=enforce would refuse this module",
    );
    const output = [...messages, ...audited.map(({ msg }) => msg)].join("\n");
    return { ok: messages[0] === "hello world", output };
  }
  const { code, stderr, stdout } = await desk.run(
    `${name} ${args} ${flags.join(" ")}`
      .replaceAll("$ID", id)
      .replaceAll("$REF", ref),
    { ...env, XDG_CACHE_HOME: desk.at(`${id}.cache`) },
  );
  return { ok: code === 0, output: stdout + stderr };
}

const mirrorFlag = () =>
  `--registry-mirror=${origin.authority}=${mirror.authority}`;
const keyFlag = () => `--cosign-key=${desk.at("cosign.pub")}`;
const policyFlag = () => `--sandbox-policy-file=${desk.at("signed.cedar")}`;
const signedManifestFlags = (mode: string) => [
  `--signed-manifests=${mode}`,
  "--host-coordinate=example-org/prod",
  `--signed-manifest-keys=${desk.at("keys.yaml")}`,
  `--signed-manifest-dir=${desk.at("inbox")}`,
  `--signed-manifest-state-dir=${desk.at("inbox")}/../state`,
];

describe("shared flags", () => {
  it("the test table covers every command", async () => {
    const commandsOf = async (group: string) => {
      const { stdout } = await desk.sh(`function-wasm ${group}--help`);
      const [, section = ""] =
        /^Commands:\n(.*?)(?:\n\n|$(?!\n))/msu.exec(stdout) ?? [];
      return Array.from(
        section.matchAll(/^ {2}(\w+)/gmu),
        ([, name]) => `${group}${name}`,
      );
    };
    const all = [...(await commandsOf("")), ...(await commandsOf("module "))];

    expect(all.filter((name) => !/help$|^module$/u.test(name)).sort()).toEqual(
      COMMANDS.map(({ name }) => name).sort(),
    );
  });

  it.each(COMMANDS.filter(({ admits, pulls }) => admits || pulls))(
    "$name lists its flag groups in its help",
    async ({ admits, name, pulls }) => {
      const { stdout } = await desk.sh(`function-wasm ${name} --help`);

      expect(stdout.match(/(?<=^ {2})--[a-z-]+/gmu)).toEqual(
        expect.arrayContaining([
          ...(pulls ? [...REGISTRY_FLAGS, ...MIRROR_FLAGS] : []),
          ...(admits ? ADMISSION_FLAGS : []),
        ]),
      );
    },
  );
});

describe("mirrors", () => {
  it.each(pulling)(
    "$name uses only the mirror with --registry-mirror-only",
    async (row) => {
      const present = publish({ to: mirror });
      const absent = publish({ to: origin });
      const flags = [mirrorFlag(), "--registry-mirror-only"];

      expect(await use(row, present, flags)).toMatchObject({ ok: true });
      expect(await use(row, absent, flags)).toMatchObject({ ok: false });
      expect([
        ...present.requestsAt(origin),
        ...absent.requestsAt(origin),
      ]).toEqual([]);
    },
  );

  it.each(pulling)(
    "$name falls back to the registry when the mirror lacks the module",
    async (row) => {
      const published = publish();

      expect(await use(row, published, [mirrorFlag()])).toMatchObject({
        ok: true,
      });
      expect(published.requestsAt(mirror)).not.toEqual([]);
    },
  );

  it.each([
    ...named("render", "module compare").map((row) => ({
      ...row,
      reads: true,
      outcome: "applies REGISTRY_MIRROR",
    })),
    ...named("pin", "module step", "module inspect").map((row) => ({
      ...row,
      reads: false,
      outcome: "ignores REGISTRY_MIRROR",
    })),
  ])("$name $outcome", async (row) => {
    const published = publish();
    const env = { REGISTRY_MIRROR: `${origin.authority}=${mirror.authority}` };

    expect(await use(row, published, [], env)).toMatchObject({ ok: true });
    expect(published.requestsAt(mirror).length > 0).toBe(row.reads);
  });

  it.runIf(haveDockerRegistry())(
    "module compile pulls from the mirror and publishes to the registry, for the digest that it pulled",
    async ({ onTestFinished }) => {
      const [registry, stale] = await Promise.all([
        startDockerRegistry(),
        startDockerRegistry(),
      ]);
      onTestFinished(
        async () => void (await Promise.all([registry.stop(), stale.stop()])),
      );
      const { privateKey } = generateKeyPairSync("ed25519");
      desk.write(
        "code.key",
        privateKey.export({ type: "pkcs8", format: "pem" }),
      );
      desk.write("echo.wasm", await guest("v1/echo"));
      const push = async (
        file: string,
        { authority }: { authority: string },
      ) => {
        const { stdout } = await desk.run(
          `module push ${file} ${authority}/acme/a:v1 --overwrite --output json`,
        );
        return JSON.parse(stdout).ref;
      };
      await push("hello.wasm", stale);
      const mirrored = await push("hello.wasm", registry);
      const newer = await push("echo.wasm", registry);
      const flag = `--registry-mirror=${registry.authority}=${stale.authority}`;

      const compiled = await desk.run(
        `module compile ${registry.authority}/acme/a:v1 --compiled-code-key code.key ${flag} --registry-mirror-only`,
      );

      expect(compiled).toMatchObject({ code: 0 });
      const codeOf = async (ref: string) =>
        JSON.parse(
          (await desk.run(`module inspect ${ref} --output json ${flag}`))
            .stdout,
        ).compiledCode;
      expect(await codeOf(mirrored)).toHaveLength(1);
      expect(await codeOf(newer)).toEqual([]);
    },
  );
});

describe("a slow registry", () => {
  it("every command except serve waits for the registry longer than the server's 5 s timeout", async () => {
    const results = await Promise.all(
      pulling
        .filter(({ name }) => name !== "serve")
        .map(async (row) => {
          const published = publish();
          origin.intercept(async ({ path }) => {
            if (path === `/v2/${published.repository}/manifests/v1`)
              await delay(5_500);
            return "pass";
          });
          // Separate processes wait concurrently.
          const result = await desk.sh(
            `ID=${published.id} REF=${published.ref}; XDG_CACHE_HOME=$PWD/$ID.cache function-wasm ${row.name} ${row.args}`,
          );
          return { name: row.name, ...result };
        }),
    );

    expect(results.filter(({ code }) => code !== 0)).toEqual([]);
  });
});

describe("signatures", () => {
  const cases = admitting
    .filter(({ pulls }) => pulls)
    .flatMap((row) => [
      { ...row, by: "--cosign-key", flags: () => [keyFlag()] },
      {
        ...row,
        by: "the operator policy",
        flags: () => [keyFlag(), policyFlag()],
      },
    ]);

  it.each(cases)("$name enforces a signature required by $by", async (row) => {
    expect(
      await use(row, publish({ signed: true }), row.flags()),
    ).toMatchObject({ ok: true });
    expect(await use(row, publish(), row.flags())).toEqual({
      ok: false,
      output: expect.stringContaining("signature"),
    });
  });

  it("module run refuses a file under --cosign-key, as the server does", async () => {
    const [run] = named("module run");

    expect(await use(run, publish(), [keyFlag()])).toEqual({
      ok: false,
      output: expect.stringContaining("only OCI modules"),
    });
    expect(await use(run, publish(), [keyFlag(), policyFlag()])).toMatchObject({
      ok: true,
    });
  });

  it("module compare reports an error when a signature is required but no key is configured", async () => {
    const [compare] = named("module compare");

    expect(await use(compare, publish(), [policyFlag()])).toEqual({
      ok: true,
      output: expect.stringContaining("was not verified"),
    });
  });

  it("module compare checks the signatures of OCI references, but not of local files", async () => {
    const row = {
      ...named("module compare")[0],
      args: "$REF hello.wasm --xrs xr.json --composition $ID.composition",
    };

    expect(
      await use(row, publish({ signed: true }), [keyFlag()]),
    ).toMatchObject({ ok: true });
    expect(
      await use(row, publish(), signedManifestFlags("enforce")),
    ).toMatchObject({ ok: false });
  });

  it.each(named("render", "module run", "module compare"))(
    "$name ignores COSIGN_KEY, which may be a signing key",
    async (row) => {
      expect(
        await use(row, publish(), [], { COSIGN_KEY: "cosign.key" }),
      ).toMatchObject({ ok: true });
    },
  );

  it.each(admitting)("$name applies signed module manifests", async (row) => {
    expect(await use(row, publish(), signedManifestFlags("enforce"))).toEqual({
      ok: false,
      output: expect.stringContaining("no signed module manifest declares"),
    });
    expect(await use(row, publish(), signedManifestFlags("audit"))).toEqual({
      ok: true,
      output: expect.stringContaining(
        "--signed-manifests=enforce would refuse",
      ),
    });
  });
});
