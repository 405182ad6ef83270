import {
  chmod,
  link,
  readdir,
  readFile,
  stat,
  writeFile,
} from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

import {
  PushRegistry,
  REPOSITORY,
  Store,
} from "../../../loader/oci/push-registry.js";
import { composition, inputOf } from "../../../support/buckets.js";
import { project, utf16, dirOf } from "../../../support/harness/workspace.js";
import { runModule } from "../run-module.js";
import { sha256 } from "../../../support/digest.js";

const OLD = `sha256:${"0".repeat(64)}`;

const EXPORTED = { name: "shop", resourceVersion: "4711", uid: "0-1" };
const HELM = { annotations: { "meta.helm.sh/release-name": "apis" } };

let store;
let registry;

beforeEach(async () => {
  store = new Store();
  registry = await new PushRegistry(store, null).listen();
});
afterEach(() => registry.close());

describe("cli/module/push --pin", () => {
  it("pins only the steps that use the reference", async () => {
    const others = `---\n${input("v2")}---\n${input(`v0@${OLD}`)}`;
    const dir = dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": input("v1") + others,
      "b.yaml": input(`v1@${OLD}`),
    });

    const { code, stdout, stderr } = await push(dir, "a.yaml", "b.yaml");

    const digest = sha256(store.manifests.get("v1").bytes);
    expect(code).toBe(0);
    expect(stdout).toContain(`:v1@${digest}\n`);
    expect(stderr.split("\n").slice(-3)).toEqual([
      `module push: ${dir}/a.yaml:5: Input/greeter: pinned to ${digest}`,
      `module push: ${dir}/b.yaml:5: Input/greeter: pinned to ${digest}`,
      "",
    ]);
    expect(await readFile(join(dir, "a.yaml"), "utf8")).toBe(
      `${input("v1")}    expectedDigest: ${digest}\n${others}`,
    );
    expect(await readFile(join(dir, "b.yaml"), "utf8")).toBe(
      input(`v1@${digest}`),
    );
  });

  it("removes the server's fields from an export, and names its manager", async () => {
    const pipeline = [{ step: "a", input: parse(input("v1")) }];
    const metadata = { ...EXPORTED, ...HELM };
    const dir = dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": stringify({ ...composition({}), metadata, spec: { pipeline } }),
    });

    const { stderr } = await push(dir, "a.yaml");

    const written = parse(await readFile(join(dir, "a.yaml"), "utf8"));
    expect(written.metadata).toEqual({ name: "shop", ...HELM });
    expect(stderr).toContain('managed by the Helm release "apis"');
  });

  it("prints a patch that tests an export's resourceVersion, and its step once that is gone", async () => {
    const pipeline = ["v1", "v2"].map((tag) => ({
      step: tag,
      input: parse(input(tag)),
    }));
    const metadata = { ...EXPORTED, labels: { channel: "canary" } };
    const dir = dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": stringify({ ...composition({}), metadata, spec: { pipeline } }),
    });
    const readSpec = async () =>
      parse(await readFile(join(dir, "a.yaml"), "utf8")).spec;

    const first = await push(dir, "a.yaml");
    const spec = await readSpec();
    const second = await runModule([
      "push",
      join(dir, "greeter.wasm"),
      `${registry.host}/${REPOSITORY}:v2`,
      `--pin=${dir}`,
    ]);

    expect(await printedPatches(first.stderr, "apply")).toEqual([
      [
        { op: "test", path: "/metadata/resourceVersion", value: "4711" },
        { op: "add", path: "/metadata/labels", value: metadata.labels },
        { op: "add", path: "/metadata/annotations", value: {} },
        { op: "replace", path: "/spec", value: spec },
      ],
    ]);
    expect(first.stderr).not.toContain("in a new export");
    expect(second.stderr).toContain("in a new export");
    const path = "/spec/pipeline/1";
    expect(await printedPatches(second.stderr, "apply")).toEqual([
      [
        { op: "test", path, value: pipeline[1] },
        { op: "replace", path, value: (await readSpec()).pipeline[1] },
      ],
    ]);
  });

  it("publishes nothing when no step uses the reference", async () => {
    const dir = dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": input("v0"),
    });

    const { code, stdout, stderr } = await push(dir, "a.yaml");

    const repository = `${registry.host}/${REPOSITORY}`;
    expect({ code, stdout, stderr }).toEqual({
      code: 2,
      stdout: "",
      stderr: `module push: --pin: no step names ${repository}:v1, and nothing was published; ${dir}/a.yaml:5: Input/greeter has "${repository}:v0": write the tag v1 there first\n`,
    });
    expect(store.manifests.size).toBe(0);
  });

  it("publishes nothing when a file cannot be read", async () => {
    const dir = dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": input("v1"),
    });

    const { code, stderr } = await push(dir, "a.yaml", "missing.yaml");

    expect(code).toBe(2);
    expect(stderr).toMatch(
      /^module push: --pin: cannot read ".*missing\.yaml": ENOENT.*\n$/,
    );
    expect(store.manifests.size).toBe(0);
  });

  it.skipIf(process.getuid?.() === 0)(
    "publishes nothing when a file cannot be written",
    async () => {
      const dir = dirOf({
        "greeter.wasm": "\0asm\x01\0\0\0",
        "a.yaml": input("v1"),
      });
      await chmod(dir, 0o555);

      const { code, stderr } = await push(dir, "a.yaml");
      await chmod(dir, 0o755);

      expect(code).toBe(2);
      expect(stderr).toContain("cannot be written to");
      expect(store.manifests.size).toBe(0);
    },
  );
});

describe("cli/module/push --replace", () => {
  const credentials = [
    { name: "api", source: "Secret", secretRef: { namespace: "a", name: "b" } },
  ];
  const STEP = {
    step: "a",
    functionRef: { name: "hello" },
    input: { size: 1 },
    credentials,
  };
  const OTHER = { step: "b", functionRef: { name: "ready" } };
  const of = (...pipeline) => ({ ...composition({}), spec: { pipeline } });
  const ARGS =
    "--pin apis --replace hello --env PRICE=$(5) --env TOKEN=hunter2";

  function setUp(files = {}) {
    const { dir } = project({
      "hello.wasm": "\0asm\x01\0\0\0",
      "wasmfn.yaml": {
        abi: 1,
        requires: {
          env: [{ name: "TOKEN", fromCredential: { name: "api", key: "k" } }],
        },
        config: { schema: { type: "object", required: ["size"] } },
      },
      "apis/a.yaml": of(STEP, OTHER),
      ...files,
    });
    const ref = `${registry.host}/${REPOSITORY}:v1`;
    return {
      dir,
      ref,
      read: (name) => readFile(join(dir, "apis", name)),
      replace: (args) =>
        runModule(
          `push ${dir}/hello.wasm ${ref} ${args.replace("apis", `${dir}/apis`)}`.split(
            " ",
          ),
        ),
    };
  }

  it("switches the steps of every file, without secrets, and only once", async () => {
    const { read, ref, replace } = setUp({
      "apis/b.yaml": utf16(stringify(of(STEP))),
    });

    const { stdout, stderr } = await replace(ARGS);

    const digest = sha256(store.manifests.get("v1").bytes);
    const input = inputOf({
      module: { type: "OCI", oci: { ref: `${ref}@${digest}` } },
      compositionPolicy: expect.stringMatching(/setEnv.*forbid.*grantEgress/su),
      env: [{ name: "PRICE", value: "$$(5)" }],
      config: STEP.input,
    });
    const want = { ...STEP, functionRef: { name: "function-wasm" }, input };
    const written = await read("a.yaml");
    expect(JSON.parse(written)).toEqual(of(want, OTHER));
    expect(parse((await read("b.yaml")).toString("utf16le"))).toEqual(of(want));
    expect(stdout).toContain('Credential::"api"');
    expect(stderr).toMatch(
      /b\.yaml:\d+: step a: switched .* set PRICE in env, as plain text/u,
    );

    expect((await replace(ARGS)).code).toBe(0);
    expect((await replace(`${ARGS} --env B=1`)).stderr).toContain(
      "edit its env",
    );
    expect(await read("a.yaml")).toEqual(written);
    await expect(read("a.yaml.before-hello")).rejects.toThrow("ENOENT");
    expect(stderr).not.toContain("kubectl");
    expect(stderr).not.toContain("anonymously");
  });

  it("saves a rollback file for each function that it replaces in an export", async () => {
    const second = { ...STEP, ...OTHER };
    const original = {
      ...of(STEP, second),
      metadata: { name: "shop", ...HELM },
    };
    const { read, replace } = setUp({
      "apis/a.yaml": { ...original, metadata: { ...EXPORTED, ...HELM } },
    });

    const { stderr } = await replace(ARGS);
    const switched = await read("a.yaml");
    await replace(ARGS);
    const again = await replace(ARGS.replace("hello", "ready"));

    expect(stderr).toContain('managed by the Helm release "apis"');
    expect(await printedPatches(again.stderr, "roll back")).toMatchObject([
      [{ op: "test" }, { path: "/spec/pipeline/1", value: second }],
    ]);
    expect(JSON.parse(switched).metadata).toEqual(original.metadata);
    expect(JSON.parse(await read("a.yaml.before-hello"))).toEqual(original);
    expect(await read("a.yaml.before-ready")).toEqual(switched);
  });

  it("prints patches that test and replace only the function's steps of an export", async () => {
    const cron = {
      apiVersion: "ops.crossplane.io/v1alpha1",
      kind: "CronOperation",
      spec: { operationTemplate: { spec: { pipeline: [STEP] } } },
    };
    const items = [
      { ...of(OTHER, STEP), metadata: EXPORTED },
      { ...cron, metadata: EXPORTED },
      { ...of(OTHER), metadata: { ...EXPORTED, name: "database" } },
    ];
    const { read, replace } = setUp({ "apis/a.yaml": listOf(items) });

    const { stderr } = await replace(ARGS);

    const [, switched] = JSON.parse(await read("a.yaml")).items[0].spec
      .pipeline;
    const patches = (from, to) =>
      ["/spec/pipeline/1", "/spec/operationTemplate/spec/pipeline/0"].map(
        (path) => [
          { op: "test", path, value: from },
          { op: "replace", path, value: to },
        ],
      );
    expect(await printedPatches(stderr, "switch")).toEqual(
      patches(STEP, switched),
    );
    expect(await printedPatches(stderr, "roll back")).toEqual(
      patches(switched, STEP),
    );
    expect(stderr).toContain(
      " && kubectl patch cronoperation.ops.crossplane.io/shop --type json",
    );
    expect(stderr).toMatch(/warning: .*erase .* Composition database/u);
    expect(parse(String(await read("a.yaml.before-hello")))).toEqual(
      listOf(
        items
          .slice(0, 2)
          .map((item) => ({ ...item, metadata: { name: "shop" } })),
      ),
    );
  });

  it("adds the pull Secret to the file and to both patches, under a free name", async () => {
    const step = {
      ...STEP,
      credentials: [...credentials, { name: "registry", source: "None" }],
    };
    const { read, replace } = setUp({
      "apis/a.yaml": { ...of(step), metadata: EXPORTED },
    });

    const { stderr } = await replace(`${ARGS} --pull-secret team/pull`);

    const [switched] = JSON.parse(await read("a.yaml")).spec.pipeline;
    const secretRef = { namespace: "team", name: "pull" };
    expect(switched.credentials).toEqual([
      ...step.credentials,
      { name: "registry-pull", source: "Secret", secretRef },
    ]);
    expect(switched.input.module.oci.credentials).toBe("registry-pull");
    const values = async (action) =>
      (await printedPatches(stderr, action))[0].map(({ value }) => value);
    expect(await values("switch")).toEqual([step, switched]);
    expect(await values("roll back")).toEqual([switched, step]);
    expect(stderr).toContain("added the pull Secret team/pull");
    expect((await replace(`${ARGS} --pull-secret team/pull`)).code).toBe(0);
    expect((await replace(`${ARGS} --pull-secret team/other`)).code).toBe(2);
  });

  it("prints a note for a private repository, until its advice is followed", async () => {
    const exported = { ...of(STEP), metadata: EXPORTED };
    const { dir, read, replace } = setUp({ "apis/a.yaml": exported });
    registry.override = ({ method, target }) =>
      method === "GET" && target.includes("/manifests/sha256:")
        ? { status: 403 }
        : null;
    const withSecret = `${ARGS} --pull-secret team/pull`;

    expect(await replace(ARGS)).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(
        /note: .* cannot be pulled anonymously: .* restore .* --pull-secret/u,
      ),
    });
    expect(await replace(withSecret)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("without --pull-secret team/pull"),
    });
    await writeFile(join(dir, "apis/b.yaml"), JSON.stringify(of(STEP)));
    expect((await replace(withSecret)).code).toBe(2);
    await writeFile(join(dir, "apis/a.yaml"), JSON.stringify(exported));
    const { stderr } = await replace(withSecret);

    const [switched] = JSON.parse(await read("a.yaml")).spec.pipeline;
    const [[, { value }]] = await printedPatches(stderr, "switch");
    expect(value).toEqual(switched);
    expect(switched.input.module.oci.credentials).toBe("registry");
    expect(stderr + (await replace(ARGS)).stderr).not.toContain("anonymously");
  });

  it("tests a null in a list on its own, because the API server cannot compare that list", async () => {
    const withItem = (item) => ({
      ...STEP,
      input: { size: null, "a/b": [1, item] },
    });
    const { replace } = setUp({
      "apis/a.yaml": { ...of(withItem(null)), metadata: EXPORTED },
    });

    const { stderr } = await replace(ARGS);

    const path = "/spec/pipeline/0/input/a~1b/1";
    const [patch] = await printedPatches(stderr, "switch");
    expect(patch).toMatchObject([
      { op: "test", path, value: null },
      { op: "replace", path, value: "" },
      { op: "test", value: withItem("") },
      { op: "replace", value: { input: { config: withItem(null).input } } },
    ]);
  });

  it("tests the canary label before the switch, because the patch does not set it", async () => {
    const metadata = { ...EXPORTED, labels: { channel: "canary" } };
    const { replace } = setUp({ "apis/a.yaml": { ...of(STEP), metadata } });

    const { stderr } = await replace(ARGS);

    const test = {
      op: "test",
      path: "/metadata/labels/channel",
      value: "canary",
    };
    expect((await printedPatches(stderr, "switch"))[0]).toContainEqual(test);
    expect((await printedPatches(stderr, "roll back"))[0]).not.toContainEqual(
      test,
    );
  });

  it("keeps large integers exact in the patches and the rollback file", async () => {
    const size = 2n ** 63n - 1n;
    const items = [{ ...STEP, input: { size } }, OTHER].map((step) => ({
      ...of(step),
      metadata: { ...EXPORTED, name: step.step },
    }));
    const { read, replace } = setUp({
      "apis/a.yaml": stringify(listOf(items)),
    });

    await replace(ARGS);

    const sizesIn = async (name) =>
      String(await read(name))
        .match(/(?<=size: ).*/gu)
        .map(BigInt);
    expect(await sizesIn("a.yaml.before-hello")).toEqual([size]);
    expect(await sizesIn("a.yaml.patches/composition-a.switch-hello")).toEqual([
      size,
      size,
    ]);
  });

  it("gives each object its own patch in the directory, whatever its name", async () => {
    const long = "a".repeat(252);
    const names = [`${long}1`, `${long}2`, "../../up", "$(id)"];
    const items = names.map((name) => ({
      ...of(STEP),
      metadata: { ...EXPORTED, name },
    }));
    const { dir, replace } = setUp({ "apis/a.yaml": listOf(items) });

    const { stderr } = await replace(ARGS);

    expect(await readdir(join(dir, "apis/a.yaml.patches"))).toHaveLength(8);
    expect(stderr).toContain("'composition.apiextensions.crossplane.io/$(id)'");
  });

  it("keeps the file's inode, and so its owner, attributes and hard links", async () => {
    const { dir, read, replace } = setUp();
    const file = join(dir, "apis/a.yaml");
    await link(file, join(dir, "copy"));
    const { ino, mode } = await stat(file);

    await replace(ARGS);

    expect(await stat(file)).toMatchObject({ ino, mode, nlink: 2 });
    expect(String(await read("../copy"))).toContain("function-wasm");
  });

  it("refuses a step with a credential that the module would not receive", async () => {
    const { read, replace } = setUp({ "wasmfn.yaml": { abi: 1 } });
    const before = await read("a.yaml");

    const { code, stderr } = await replace("--pin apis --replace hello");

    expect(code).not.toBe(0);
    expect(stderr).toMatch(
      /credential "api": .*requires\.credentials.*nothing was published/u,
    );
    expect(await read("a.yaml")).toEqual(before);
    expect(store.manifests.size).toBe(0);
  });

  it("writes doubtful variables with a warning, and ordinary ones without", async () => {
    const { read, replace } = setUp();

    const { code, stderr } = await replace(
      `${ARGS} --env TOKEN_ENDPOINT=sso --env SECRET_NAME=db`,
    );

    expect(code).toBe(0);
    expect(stderr.match(/\w+(?= looks like a secret)/gu)).toEqual([
      "TOKEN_ENDPOINT",
    ]);
    expect(String(await read("a.yaml"))).toMatch(
      /TOKEN_ENDPOINT.*SECRET_NAME/su,
    );
  });

  it("switches the steps with a registry that serves only signed artifacts", async () => {
    const { read, replace } = setUp();
    registry.signed = new Set();

    const { code, stderr, stdout } = await replace(ARGS);

    const digest = sha256(store.manifests.get("v1").bytes);
    expect(code).toBe(0);
    expect(stdout).toContain(digest);
    expect(String(await read("a.yaml"))).toContain(digest);
    expect(stderr).toMatch(/note: .*HTTP 412.*could not verify/u);
    expect(stderr).not.toContain("anonymously");
  });

  it("explains a repeated switch with another tag or manifest", async () => {
    const { dir, ref, replace } = setUp();
    await replace(ARGS);

    const { stderr } = await runModule(
      `push ${dir}/hello.wasm ${ref}.1 --pin ${dir}/apis --replace hello`.split(
        " ",
      ),
    );
    const changed = await replace(
      "--pin apis --replace hello --overwrite --no-manifest",
    );

    expect(stderr).toMatch(/step a is switched already.*omit --replace/u);
    expect(changed.stderr).toContain("keeps a compositionPolicy that differs");
  });

  it.each([
    ["templates/b.yaml", '{{ include "a" . | nindent 10 }}', 2],
    ["templates/deep/b.yaml", "{{ `{{ .observed }}` }}", 2],
    ["files/b.yaml", "{{ toYaml $.Values.a | nindent 10 }}", 2],
    ["files/b.yaml", "{{ toYaml .observed | nindent 10 }}", 0],
    ["templates/b.yaml", "no action", 0],
    ["../templates/b.yaml", "{{ .observed }}", 0],
  ])("a chart's %s with %s exits with %d", async (name, size, want) => {
    const { replace } = setUp({
      "apis/chart/Chart.yaml": "name: shop",
      [`apis/chart/${name}`]: stringify(of({ ...STEP, input: { size } })),
    });

    const { code, stderr } = await replace(ARGS);

    expect(code).toBe(want);
    expect(stderr.includes("b.yaml is a Helm template")).toBe(want === 2);
  });

  it("names each Kustomize overlay that depends on the old step, and no other", async () => {
    const target = { kind: "Composition" };
    const at = (path, op = "replace", value = 1) => ({
      op,
      path: `/spec/pipeline/${path}`,
      value,
    });
    const patching = (...operations) => ({
      patches: [{ target, patch: stringify(operations) }],
    });
    const replacing = (path) => ({
      replacements: [
        {
          targets: [{ select: target, fieldPaths: [`spec.pipeline.${path}`] }],
        },
      ],
    });
    const affected = {
      field: patching(at("0/input/size")),
      config: patching(at("0/input/config/replicas")),
      input: patching(at("0/input")),
      function: patching(at("0/functionRef/name")),
      copy: patching({ op: "copy", from: at("0/input").path, path: "/a" }),
      renumbered: patching(at("0", "add", OTHER), at("1/input/size")),
      added: patching(at("-", "add", STEP)),
      merged: { patches: [{ patch: stringify(of(STEP)) }] },
      named: replacing("[step=a].input.size"),
      selected: replacing("[functionRef.name=hello].input.size"),
      source: {
        replacements: [
          { source: { ...target, fieldPath: "spec.pipeline.0.input.size" } },
        ],
      },
      transformer: {
        transformers: [
          stringify({
            kind: "ReplacementTransformer",
            ...replacing("*.input.size"),
          }),
        ],
      },
      specification: {
        configurations: [
          stringify({ images: [{ path: "spec/pipeline[]/input/image" }] }),
        ],
      },
    };
    const unaffected = {
      suffix: { nameSuffix: "-eu" },
      neighbour: {
        ...patching(at("1/input/size")),
        ...replacing("[step=b].input.size"),
      },
      secret: patching(at("0/credentials/0/secretRef/name")),
      unrelated: {
        patches: [
          { ...affected.field.patches[0], target: { name: "another" } },
        ],
      },
      excluded: affected.field,
    };
    const overlays = Object.entries({ ...affected, ...unaffected }).map(
      ([name, content]) => [
        `${name}/kustomization.yaml`,
        { resources: ["../apis"], ...content },
      ],
    );
    const { replace } = setUp({
      "apis/kustomization.yaml": { resources: ["a.yaml"] },
      ...Object.fromEntries(overlays),
    });

    const { code, stderr } = await replace(`${ARGS} --exclude excluded`);

    expect(code).toBe(0);
    expect(stderr.match(/\w+(?=\/kustomization\.yaml)/gu).sort()).toEqual(
      Object.keys(affected).sort(),
    );
  });

  it.each([
    ['expected "hello", "ready"', "--pin apis --replace helo"],
    ["requires --pin", "--replace hello"],
    ["require --replace", "--pin apis --env A=1"],
    ["--pull-secret requires --replace", "--pull-secret a/b"],
    ["namespace and name of a Secret", `${ARGS} --pull-secret registry`],
    ["TOKEN", `${ARGS} --env TOKEN=hunter2`],
    ["API_TOKEN looks like a secret", `${ARGS} --env API_TOKEN=hunter2`],
    [
      "REDIS_AUTH looks like a secret",
      `${ARGS} --env REDIS_AUTH=hunter2Zq8vN2kLp0x`,
    ],
    [
      "in both patches",
      `${ARGS} --env BLOB=https://a.example.org/b?sp=rw&sig=hunter2`,
    ],
    ["requires.env", `${ARGS} --env=DB=postgres://app:hunter2@db`],
    [
      "A_SECRET, DB_PASS look like secrets",
      `${ARGS} --env A_SECRET=hunter2 --env DB_PASS=hunter2`,
      { ...of(STEP), metadata: EXPORTED },
    ],
    ["lacks a credential", ARGS, of({ ...STEP, credentials: [] })],
    [
      "add it in the cluster",
      ARGS,
      { ...of({ ...STEP, credentials: [] }), metadata: EXPORTED },
    ],
    ["module's schema", ARGS, of({ ...STEP, input: {} })],
    ["runs a module already", ARGS, of({ ...STEP, input: inputOf({}) })],
    ["a template", ARGS, "functionRef:\n  name: {{ .Values.name }}"],
    ["is not a directory", ARGS, "text", "a.yaml.patches"],
    ["z.json was not read", ARGS, of(STEP), "z.json"],
  ])(
    "publishes and writes nothing after the error %j",
    async (message, args, other = of(OTHER), name = "z.yaml") => {
      const { read, replace } = setUp({ [`apis/${name}`]: other });

      const { code, stderr } = await replace(args);

      expect(stderr).toContain(message);
      expect(stderr).not.toContain("hunter2");
      expect(code).toBe(2);
      expect(store.blobs.size).toBe(0);
      expect(JSON.parse(await read("a.yaml"))).toEqual(of(STEP, OTHER));
    },
  );
});

function listOf(items) {
  return { apiVersion: "v1", kind: "List", items };
}

/** The contents of the patch files in the command for this action. */
function printedPatches(stderr, action) {
  const [line] = new RegExp(`to ${action}.*, run: .*`, "u").exec(stderr);
  const files = line.match(/(?<=--patch-file )\S+/gu);
  return Promise.all(
    files.map(async (file) => parse(await readFile(file, "utf8"))),
  );
}

function input(tag) {
  return `\
apiVersion: wasm.fn.crossplane.io/v1
metadata: { name: greeter }
module:
  oci:
    ref: ${registry.host}/${REPOSITORY}:${tag}
`;
}

function push(dir, ...files) {
  return runModule([
    "push",
    join(dir, "greeter.wasm"),
    `${registry.host}/${REPOSITORY}:v1`,
    ...files.map((file) => `--pin=${join(dir, file)}`),
  ]);
}
