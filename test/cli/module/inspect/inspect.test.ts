import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { customSection } from "../../../../sdk/typescript/builder/sections.js";
import { adapters } from "../../../../src/cli/module/init/adapter.js";
import { EngineError } from "../../../../src/engine/index.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../../support/harness/registry/scripted-registry.js";
import { runModule, type World } from "../run-module.js";
import { dirOf } from "../../../support/harness/workspace.js";
import { sha256 } from "../../../support/digest.js";

const WASM = Buffer.from("\0asm\x01\0\0\0 a module");
const MANIFEST =
  '{"abi":2,"name":"greeter","requires":{"credentials":["db"]},"config":{"schema":{}}}';
const OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json";

let registry: ScriptedRegistry;

beforeEach(async () => {
  registry = await startScriptedRegistry();
});
afterEach(() => registry.stop());

describe("cli/module/inspect", () => {
  it("prints the digest, ABI and manifest of a file", async () => {
    const dir = dirOf({
      "a.wasm": WASM,
      "wasmfn.yaml": "abi: 1\nname: greeter\nrequires: {credentials: [db]}\n",
    });

    const { code, stdout } = await inspect([join(dir, "a.wasm")]);

    expect({ code, stdout }).toEqual({
      code: 0,
      stdout: `\
module: ${sha256(WASM)} (${WASM.length} bytes)
adapter: not recorded; if the module is from a template, its adapter is outdated: to upgrade, rebuild it; if the project has a copy of the adapter, run \`function-wasm module init .\` first
abi: 1
name: greeter
requires:
  credentials:
    - db
`,
    });
  });

  it("describes a file as JSON", async () => {
    const dir = dirOf({ "a.wasm": WASM });

    const { stdout } = await inspect([join(dir, "a.wasm"), "--output=json"]);

    expect(JSON.parse(stdout)).toStrictEqual({
      moduleDigest: sha256(WASM),
      sizeBytes: WASM.length,
      abi: 1,
      adapter: null,
      hasManifest: false,
      name: null,
      version: null,
      source: null,
      minRuntime: null,
      fallbacks: null,
      snapshot: null,
      hasConfigSchema: false,
      requires: null,
      declares: null,
    });
  });

  const { version } = adapters.get("go");
  const go = (number: number) => ({
    language: "go",
    version: number,
    cliVersion: version,
  });

  describe.each([
    { marker: `go ${version}`, text: `go ${version}\n`, json: go(version) },
    {
      marker: "go 0",
      text: `go 0, older than this CLI's version ${version}: to upgrade, rebuild it; if the project has a copy of the adapter, run \`function-wasm module init .\``,
      json: go(0),
    },
    { marker: "go 99999", text: "go 99999, newer than", json: go(99999) },
    {
      marker: "constructor 2",
      text: "constructor 2\n",
      json: { language: "constructor", version: 2, cliVersion: null },
    },
    {
      marker: "go 1\n\u001b[2J",
      text: String.raw`invalid marker "go 1\u000a\u001b[2J"`,
      json: null,
    },
    {
      marker: `go ${"1".repeat(200)}`,
      text: `invalid marker "go ${"1".repeat(57)}…"\n`,
      json: null,
    },
  ])("with the adapter marker $marker", ({ marker, text, json }) => {
    async function expectMarker(subject: string) {
      const { stdout } = await inspect([subject]);
      const object = await inspect([subject, "--output=json"]);

      expect(stdout).toContain(`\nadapter: ${text}`);
      expect(JSON.parse(object.stdout).adapter).toEqual(json);
    }

    it("shows the custom section of a file", async () => {
      const dir = dirOf({
        "a.wasm": Buffer.concat([
          WASM.subarray(0, 8),
          customSection("wasmfn.another", "go 7"),
          customSection("wasmfn.adapter", marker),
        ]),
      });

      await expectMarker(join(dir, "a.wasm"));
    });

    it("shows the annotation of a reference", async () => {
      const annotations = { "io.crossplane.fn.wasm.adapter": marker };
      publishImage({ annotations });

      await expectMarker(`${registry.authority}/a/b:v1`);
    });
  });

  it("prints a compositionPolicy for the resources that the manifest declares", async () => {
    const dir = dirOf({
      "a.wasm": WASM,
      "wasmfn.yaml": `abi: 1
composes: [{kind: policy/PodDisruptionBudget, changes: [add]}]
requires: {resources: [{kind: core/ConfigMap, by: [name]}]}
`,
    });

    const { stdout } = await inspect([join(dir, "a.wasm")]);

    expect(stdout.split("\n").slice(3).join("\n")).toBe(`\
requires nothing: the operator has nothing to grant
composes: policy/PodDisruptionBudget (add)
required resource: core/ConfigMap (by name)
compositionPolicy: |
  permit (principal, action == Action::"composeResource",
          resource == Kind::"policy/PodDisruptionBudget")
  when { ["add"].contains(context.change) };

  permit (principal, action == Action::"requireResource",
          resource == Kind::"core/ConfigMap")
  when { context has name };

  forbid (principal, action == Action::"usePrivateTmp", resource);
  forbid (principal, action == Action::"grantEgress", resource);
  forbid (principal, action == Action::"setEnv", resource);
  forbid (principal, action == Action::"spendCredential", resource)
  unless { context has repository };

  // Not restricted by this policy:
  // - the namespaces and names of objects
  // - conditions (setCondition)
  // - the pipeline context (setContext)
`);
  });

  it("uses podman's credentials, and lists the searched files when there are none", async () => {
    const login = { username: "robot", password: "hunter2-pull" };
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });
    registry.requireBasic(login);
    const ref = `${registry.authority}/a/b:v1`;
    const auths = { [registry.authority]: login };
    const dir = dirOf({ "auth.json": JSON.stringify({ auths }) });
    const env = { DOCKER_CONFIG: dir, REGISTRY_AUTH_FILE: join(dir, "no") };

    const loggedIn = await inspect([ref], {
      env: { ...env, REGISTRY_AUTH_FILE: join(dir, "auth.json") },
    });
    const anonymous = await inspect([ref], { env });

    expect(loggedIn).toMatchObject({ code: 0, stderr: "" });
    expect(anonymous).toMatchObject({ code: 2, stdout: "" });
    expect(anonymous.stderr).toContain("UNAUTHORIZED");
    expect(anonymous.stderr).toContain(
      `credentials in ${join(dir, "config.json")}, ${join(dir, "no")})\n`,
    );
  });

  it("describes a reference without pulling the module", async () => {
    const { manifestDigest, layerDigest } = registry.addModule("a/b", {
      wasm: WASM,
      manifest: MANIFEST,
      tag: "v1",
    });

    const { code, stdout, stderr } = await inspect([
      `${registry.authority}/a/b:v1`,
    ]);

    const requested = registry.requests.map(({ path }) => path.split("/")[4]);
    expect({ code, stderr, requested }).toEqual({
      code: 0,
      stderr: "",
      // The OCI manifest, the module manifest, the referrers API and its fallback tag.
      requested: ["manifests", "blobs", "referrers", "manifests"],
    });
    expect(stdout).toMatch(
      new RegExp(
        [
          `^artifact: ${registry.authority}/a/b:v1@${manifestDigest}`,
          `manifest: ${manifestDigest} application/vnd\\.oci\\.image\\.manifest\\.v1\\+json \\(\\d+ bytes\\)`,
          `config: ${sha256("{}")} application/vnd\\.wasm\\.config\\.v0\\+json \\(2 bytes\\)`,
          `layer: ${layerDigest} application/wasm \\(${WASM.length} bytes\\), the module`,
          `layer: ${sha256(MANIFEST)} application/vnd\\.wasmfn\\.manifest\\.v1\\+json \\(${MANIFEST.length} bytes\\), the manifest of the module`,
          "adapter: not recorded in the artifact; .*`module pull`.*",
          "abi: 2",
          "name: greeter",
          "config: has a schema",
          "requires:",
          "  credentials:",
          "    - db\n$",
        ].join("\n"),
      ),
    );
    expect(registry.requests.map(({ path }) => path)).not.toContainEqual(
      expect.stringContaining(layerDigest),
    );
  });

  it("reads the manifest of a module published for guestfn", async () => {
    registry.addModule("a/b", {
      wasm: WASM,
      manifest: '{"contract":"wasm@1.0","requires":{"credentials":["db"]}}',
      manifestMediaType: "application/vnd.guestfn.manifest.v1+json",
      tag: "v1",
    });

    const { code, stdout } = await inspect([`${registry.authority}/a/b:v1`]);

    expect(code).toBe(0);
    expect(stdout).toMatch(
      /vnd\.guestfn\.manifest\.v1\+json \(\d+ bytes\), the manifest of the module\nadapter: .*\nabi: 2\nrequires:\n {2}credentials:\n {4}- db\n$/,
    );
  });

  it("reports that a pinned digest is a layer digest, and the digest that the tag resolves to", async () => {
    const { manifestDigest, layerDigest } = registry.addModule("a/b", {
      wasm: WASM,
      tag: "v1",
    });

    const { code, stderr } = await inspect([
      `${registry.authority}/a/b:v1@${layerDigest}`,
    ]);

    expect(code).toBe(2);
    expect(stderr).toContain(`${layerDigest} is a layer`);
    expect(stderr).toContain(`v1 resolves to ${manifestDigest}`);
  });

  it.each([200, 400, 403, 405, 429, 500])(
    "reports that a pinned digest is a layer digest when the manifest request returns HTTP %i",
    async (status) => {
      const { layerDigest } = registry.addModule("a/b", { wasm: WASM });
      registry.intercept(({ path }) =>
        path.includes("/manifests/") ? { status, body: WASM } : "pass",
      );
      const ref = `${registry.authority}/a/b@${layerDigest}`;

      for (const { stderr } of [
        await inspect([ref]),
        await runModule(["pull", ref, "--cache-dir", dirOf()]),
      ])
        expect(stderr).toContain(`${layerDigest} is a layer`);
    },
  );

  it("describes a reference as JSON", async () => {
    const { manifestDigest, layerDigest } = registry.addModule("a/b", {
      wasm: WASM,
      tag: "v1",
    });
    const ref = `${registry.authority}/a/b@${manifestDigest}`;

    const { stdout } = await inspect([ref, "--output=json"]);

    expect(JSON.parse(stdout)).toStrictEqual({
      ref,
      digest: manifestDigest,
      mediaType: OCI_MANIFEST,
      sizeBytes: expect.any(Number) as number,
      config: {
        digest: sha256("{}"),
        mediaType: "application/vnd.wasm.config.v0+json",
        sizeBytes: 2,
      },
      layers: [
        {
          digest: layerDigest,
          mediaType: "application/wasm",
          sizeBytes: WASM.length,
          role: "module",
        },
      ],
      annotations: {},
      abi: null,
      adapter: null,
      hasManifest: false,
      name: null,
      version: null,
      source: null,
      minRuntime: null,
      fallbacks: null,
      snapshot: null,
      hasConfigSchema: false,
      requires: null,
      declares: null,
      compiledCode: [],
    });
  });

  it.each(["text", "json"])(
    "escapes terminal control characters in %s output",
    async (format) => {
      const evil = "\u001b[2J\u202e\nabi: 1";
      publishImage({
        annotations: { [evil]: evil },
        layerType: `application/wasm\u001b[2J`,
      });

      const { code, stdout } = await inspect([
        `${registry.authority}/a/b:v1`,
        `--output=${format}`,
      ]);

      expect(code).toBe(0);
      expect(stdout).toContain("\\u001b[2J\\u202e");
      expect(stdout).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}]/u);
      expect(stdout.match(/^abi: /gm)?.length ?? 0).toBeLessThan(2);
    },
  );

  it("prints at most 50 annotations", async () => {
    const names = Array.from({ length: 4000 }, (_, i) => [`a${i}`, "x"]);
    publishImage({ annotations: Object.fromEntries(names) as object });

    const { stdout } = await inspect([`${registry.authority}/a/b:v1`]);

    expect(stdout.match(/^annotation: a\d+="x"$/gm)).toHaveLength(50);
    expect(stdout).toContain("\nannotation: 3950 more\n");
  });

  it("treats an absolute directory path as a file, and a bare directory name as a reference", async () => {
    const dir = dirOf({ "a.wasm": WASM });

    const outcome = await inspect([dir]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(outcome.stderr).toContain("file, got a directory");
    expect((await inspect(["src"])).stderr).toContain('"src" is neither');
  });

  it.each(["./nowhere.wasm", "../nowhere.wasm", "/nowhere.wasm"])(
    "treats %s as a file path",
    async (subject) => {
      expect(await inspect([subject])).toEqual({
        code: 2,
        stdout: "",
        stderr: `module inspect: module ${subject}: no such file\n`,
      });
    },
  );

  it("refuses an empty argument", async () => {
    expect(await inspect([""])).toEqual({
      code: 2,
      stdout: "",
      stderr:
        'module inspect: expected the path of a file or a reference, got ""\n',
    });
  });

  it("names the reference only once when the connection is refused", async () => {
    expect(await inspect(["127.0.0.1:1/a/b:v1"])).toEqual({
      code: 2,
      stdout: "",
      stderr:
        "module inspect: cannot inspect 127.0.0.1:1/a/b:v1: connection refused (ECONNREFUSED)\n",
    });
  });

  it("reports a misspelled file name as neither a file nor a reference", async () => {
    expect(await inspect(["greetr.wasm"])).toEqual({
      code: 2,
      stdout: "",
      stderr:
        'module inspect: "greetr.wasm" is neither an existing file nor a reference with a tag or digest\n',
    });
  });

  it("exits with 1 for a structurally invalid file", async () => {
    const dir = dirOf({ "a.wasm": WASM });

    const outcome = await inspect([join(dir, "a.wasm")], {
      check: () => Promise.reject(new EngineError("module-invalid", "no")),
    });

    expect(outcome).toMatchObject({ code: 1, stdout: "" });
  });

  it("compiles a file only with --compile", async () => {
    const file = join(dirOf({ "a.wasm": WASM }), "a.wasm");
    const load = () => Promise.reject(new EngineError("compile-failed", "no"));

    const checked = await inspect([file], { engine: { load } });
    const compiled = await inspect([file, "--compile"], { engine: { load } });

    expect(checked).toMatchObject({ code: 0 });
    expect(checked.stderr).not.toContain("compiling");
    expect(compiled).toMatchObject({ code: 1, stdout: "" });
    expect(compiled.stderr).toContain("module inspect: compiling ");
  });

  it("refuses --compile for a reference, and suggests module pull", async () => {
    expect(await inspect(["a/b:v1", "--compile"])).toEqual({
      code: 2,
      stdout: "",
      stderr:
        "module inspect: --compile applies only to a file: download the module with `module pull` first\n",
    });
  });

  it("prints the config schema of a module file and of a reference", async () => {
    const schema = {
      type: "object",
      properties: { b: {}, a: { const: "\u202e" } },
    };
    const config = { schema };
    const manifest = JSON.stringify({ abi: 1, config });
    const dir = dirOf({ "a.wasm": WASM, "wasmfn.yaml": manifest });
    registry.addModule("a/b", { wasm: WASM, manifest, tag: "v1" });
    const ref = `${registry.authority}/a/b:v1`;

    const ofFile = await inspect([join(dir, "a.wasm"), "--schema"]);
    const ofRef = await inspect([ref, "--schema"]);
    const line = await inspect([ref, "--schema", "--output=json"]);

    expect(ofFile).toMatchObject({ code: 0, stdout: ofRef.stdout });
    expect(ofRef.stdout).toBe(`\
{
  "type": "object",
  "properties": {
    "b": {},
    "a": {
      "const": "\\u202e"
    }
  }
}
`);
    expect(line.stdout).toMatch(/^\{.*\}\n$/);
    expect(JSON.parse(line.stdout)).toEqual(schema);
  });

  it("prints an empty schema for a module without a config schema", async () => {
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });

    expect(await inspect([`${registry.authority}/a/b:v1`, "--schema"])).toEqual(
      {
        code: 0,
        stdout: "{}\n",
        stderr:
          "module inspect: the module has no config schema, so it accepts any object\n",
      },
    );
  });

  it("refuses an artifact whose module manifest is invalid", async () => {
    registry.addModule("a/b", { wasm: WASM, manifest: "{}", tag: "v1" });

    const outcome = await inspect([`${registry.authority}/a/b:v1`]);

    expect(outcome).toMatchObject({ code: 1, stdout: "" });
    expect(outcome.stderr).toMatch(
      /^module inspect: module OCI .*\/a\/b:v1: its manifest is invalid: abi is required\n$/,
    );
  });

  it("exits with 2 for an unknown tag", async () => {
    const outcome = await inspect([`${registry.authority}/a/b:gone`]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(outcome.stderr).toMatch(/^module inspect: cannot inspect .*:gone: /);
  });

  it("refuses --manifest for a reference", async () => {
    const outcome = await inspect(["a/b:v1", "--manifest=x"]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(outcome.stderr).toContain("--manifest applies only to a file");
  });

  it("refuses --manifest with --no-manifest", async () => {
    await expect(
      inspect(["./a.wasm", "--manifest=x.yaml", "--no-manifest"]),
    ).resolves.toMatchObject({
      code: 2,
      stderr: expect.stringContaining(
        "option '--manifest' cannot be used with option '--no-manifest'",
      ),
    });
  });

  it("warns about a Docker config entry without a secret", async () => {
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });
    const dir = dirOf({
      "config.json": JSON.stringify({ auths: { [registry.authority]: {} } }),
    });

    const { code, stderr } = await runModule(
      ["inspect", `${registry.authority}/a/b:v1`],
      { env: { DOCKER_CONFIG: dir } },
    );

    expect(code).toBe(0);
    expect(stderr).toMatch(
      /^module inspect: .* has no secret, .* \(key .*\)\n$/,
    );
  });
});

function inspect(argv: readonly string[], world: World = {}) {
  return runModule(["inspect", ...argv], world);
}

function publishImage({
  annotations,
  layerType = "application/wasm",
}: {
  annotations: object;
  layerType?: string;
}) {
  const config = registry.addBlob(Buffer.from("{}"));
  const layer = registry.addBlob(WASM);
  registry.addManifest(
    "a/b",
    {
      schemaVersion: 2,
      mediaType: OCI_MANIFEST,
      config: { mediaType: "application/x", digest: config, size: 2 },
      layers: [{ mediaType: layerType, digest: layer, size: WASM.length }],
      annotations,
    },
    "v1",
  );
}
