import { mkdir, readdir, symlink, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { customSection } from "../../../../sdk/typescript/builder/sections.js";
import {
  type Engine,
  EngineError,
  type EngineOptions,
} from "../../../../src/engine/index.js";
import { assembleText } from "../../../support/guests.js";
import {
  PushRegistry,
  REPOSITORY,
  Store,
} from "../../../loader/oci/push-registry.js";
import { runModule, type World } from "../run-module.js";
import { dirOf } from "../../../support/harness/workspace.js";
import { sha256 } from "../../../support/digest.js";

const WASM = Buffer.from("\0asm\x01\0\0\0 a module");
const MANIFEST = `\
abi: 1
name: greeter
version: v1.2.3
source: https://example.com/greeter
requires:
  env: [{ name: URL, fromCredential: { name: db, key: url } }]
  credentials: [cmdb]
  filesystem: { privateTmp: true }
  egress:
    http:
      - { host: API.example.com, methods: [GET], pathPrefix: /v1 }
      - { hostPattern: "*.example.org", methods: [PUT], scheme: http }
`;
const EPOCH = { SOURCE_DATE_EPOCH: "1700000000" };
const CREATED = "2023-11-14T22:13:20.000Z";
const PREFIX = "org.opencontainers.image.";

interface StoredManifest {
  readonly config: { digest: string };
  readonly layers: { mediaType: string; digest: string; size: number }[];
  readonly annotations: Record<string, string>;
}

let store: Store;
let registry: PushRegistry;

beforeEach(async () => {
  store = new Store();
  registry = await new PushRegistry(store, null).listen();
});
afterEach(() => registry.close());

describe("cli/module/push", () => {
  it("warns about a module that is too large for the default memory limit, and publishes it", async () => {
    const file = join(dirOf({ "a.wasm": WASM }), "a.wasm");
    const largeFunctions = { name: "init", sizes: [4 * 2 ** 20] };

    const small = await push([file, target("v1")]);
    const large = await push([file, target("v2")], { largeFunctions });

    expect(small.stderr).not.toContain("warning");
    expect(large.code).toBe(0);
    expect(large.stderr).toMatch(
      /warning: .* 4Gi .*--compiled-code-key.*init/u,
    );
  });

  it("refuses --cpu without --compiled-code-key", async () => {
    const dir = dirOf({ "greeter.wasm": WASM });

    const result = await push([
      join(dir, "greeter.wasm"),
      target("v1"),
      "--cpu=x86-64-v3",
    ]);

    expect(result).toMatchObject({ code: 2, stdout: "" });
    expect(result.stderr).toMatch(/--cpu .*--compiled-code-key/u);
  });

  it.each([
    { marker: "zig 7", want: "adapter: zig 7\n" },
    { marker: "not a marker", want: "adapter: not recorded" },
  ])(
    "publishes the adapter marker $marker only if it is valid",
    async ({ marker, want }) => {
      const section = customSection("wasmfn.adapter", marker);
      const wasm = Buffer.concat([WASM.subarray(0, 8), section]);
      const dir = dirOf({ "greeter.wasm": wasm });

      await push([join(dir, "greeter.wasm"), target("v1")]);

      const { stdout } = await runModule(["inspect", target("v1")]);
      expect(stdout).toContain(want);
    },
  );

  it("publishes a module with its wasmfn.yaml, and prints the Input snippet", async () => {
    const dir = dirOf({ "greeter.wasm": WASM, "wasmfn.yaml": MANIFEST });

    const { code, stdout, stderr } = await push([
      join(dir, "greeter.wasm"),
      target("v1"),
    ]);

    const digest = digestOf("v1");
    const pinned = `${registry.host}/${REPOSITORY}:v1@${digest}`;
    expect({ code, stdout }).toEqual({
      code: 0,
      stdout: `\
${pinned}

module:
  type: OCI
  oci:
    ref: ${pinned}

requires:
  credentials:
    - cmdb
  egress:
    http:
      - host: api.example.com
        methods:
          - GET
        pathPrefix: /v1
        port: 443
        scheme: https
      - hostPattern: "*.example.org"
        methods:
          - PUT
        port: 80
        scheme: http
  env:
    - fromCredential:
        key: url
        name: db
      name: URL
  filesystem:
    privateTmp: true
`,
    });
    const lines = stderr.trimEnd().split("\n");
    expect(lines[0]).toBe(`module push: manifest ${join(dir, "wasmfn.yaml")}`);
    expect(lines.at(-1)).toBe(
      `module push: artifact ${digest} (${store.manifests.get("v1")?.bytes.length} bytes) pushed`,
    );
    expect(lines.every((line) => line.startsWith("module push: "))).toBe(true);
  });

  it("pushes the layers, config and annotations that the runtime expects", async () => {
    const dir = dirOf({ "greeter.wasm": WASM, "wasmfn.yaml": MANIFEST });

    await push([
      join(dir, "greeter.wasm"),
      target("v1"),
      "--annotation=team=a=b",
      `--annotation=${PREFIX}version=9`,
    ]);

    const { annotations, config, layers } = manifestOf("v1");
    expect(annotations).toEqual({
      [`${PREFIX}created`]: CREATED,
      [`${PREFIX}source`]: "https://example.com/greeter",
      [`${PREFIX}title`]: "greeter",
      [`${PREFIX}version`]: "9",
      team: "a=b",
    });
    expect(layers.map(({ mediaType }) => mediaType)).toEqual([
      "application/wasm",
      "application/vnd.wasmfn.manifest.v1+json",
    ]);
    expect(layers[0]).toMatchObject({
      digest: sha256(WASM),
      size: WASM.length,
    });
    expect(jsonBlob(layers[1]?.digest)).toMatchObject({
      abi: 1,
      version: "v1.2.3",
      requires: { credentials: ["cmdb"] },
    });
    expect(jsonBlob(config.digest)).toMatchObject({
      created: CREATED,
      os: "wasip1",
    });
  });

  it("lists a component's imports and exports in the OCI config", async () => {
    const component = await assembleText(
      '(component (import "log" (func $f)) (export "run" (func $f)))',
    );
    const dir = dirOf({ "c.wasm": component });

    const outcome = await push([join(dir, "c.wasm"), target("v1")], {
      check: () => Promise.resolve(2),
      engine: loadingAs(2),
    });

    expect(outcome.code).toBe(0);
    expect(jsonBlob(manifestOf("v1").config.digest)).toMatchObject({
      os: "wasip2",
      component: { imports: ["log"], exports: ["run"] },
    });
  });

  it("produces the same digest for the same files, and uploads nothing twice", async () => {
    const dir = dirOf({ "greeter.wasm": WASM, "wasmfn.yaml": MANIFEST });
    const argv = [join(dir, "greeter.wasm"), target("v1")];

    const first = await push(argv);
    const puts = registry.requestLines.filter((line) => line.startsWith("PUT"));
    const second = await push(argv);

    expect(second.stdout).toBe(first.stdout);
    expect(puts).toHaveLength(4);
    expect(
      registry.requestLines.filter((line) => line.startsWith("PUT")),
    ).toEqual(puts);
    expect(second.stderr).toMatch(
      /artifact sha256:\w+ \(\d+ bytes\) and its tag already exist/,
    );
  });

  it("treats an artifact that differs only in its creation time as already published", async () => {
    const dir = dirOf({ "greeter.wasm": WASM, "wasmfn.yaml": MANIFEST });
    const argv = [join(dir, "greeter.wasm"), target("v1")];
    const earlier = await push([...argv, "--annotation=team=a"]);
    const digest = digestOf("v1");
    const env = { SOURCE_DATE_EPOCH: "" };

    const again = await push(argv, { env });
    const sameAnnotation = await push([...argv, "--annotation=team=a"], {
      env,
    });
    const other = await push([...argv, "--annotation=team=b"], { env });
    const kept = digestOf("v1");
    const moved = await push([...argv, "--overwrite"], { env });

    expect(again).toMatchObject({ code: 0, stdout: earlier.stdout });
    expect(sameAnnotation).toMatchObject({ code: 0, stdout: earlier.stdout });
    expect(lastLine(again.stderr)).toBe(
      `module push: artifact ${digest} (${store.manifests.get(digest)?.bytes.length} bytes) and its tag already exist`,
    );
    expect(other).toMatchObject({ code: 2, stdout: "" });
    expect(lastLine(other.stderr)).toContain("--overwrite moves it");
    expect(kept).toBe(digest);
    expect(moved.code).toBe(0);
    expect(digestOf("v1")).not.toBe(digest);
    expect(manifestOf("v1").annotations).toMatchObject({
      [`${PREFIX}created`]: "1970-01-01T00:00:00.000Z",
    });
  });

  it("moves an existing tag only with --overwrite", async () => {
    const dir = dirOf({ "a.wasm": WASM, "b.wasm": "other" });
    await push([join(dir, "a.wasm"), target("v1")]);
    const first = digestOf("v1");

    const refused = await push([join(dir, "b.wasm"), target("v1")]);
    const kept = digestOf("v1");
    const second = await push([join(dir, "b.wasm"), target("other")]);
    const moved = await push([
      join(dir, "b.wasm"),
      target("v1"),
      "--overwrite",
    ]);

    expect(refused).toMatchObject({ code: 2, stdout: "" });
    expect(second.code).toBe(0);
    for (const fact of [first, digestOf("other"), "--overwrite"])
      expect(lastLine(refused.stderr)).toContain(fact);
    expect(kept).toBe(first);
    expect(moved.code).toBe(0);
    expect(digestOf("v1")).not.toBe(first);
  });

  it("publishes by digest only when the reference has no tag", async () => {
    const dir = dirOf({ "a.wasm": WASM });

    const { stdout, code } = await push([
      join(dir, "a.wasm"),
      `${registry.host}/${REPOSITORY}`,
    ]);

    const [reference] = [...store.manifests.keys()];
    expect(code).toBe(0);
    expect(store.manifests.size).toBe(1);
    expect(stdout).toMatch(`${registry.host}/${REPOSITORY}@${reference}\n`);
  });

  it("prints the result as one JSON object", async () => {
    const dir = dirOf({ "a.wasm": WASM });

    const { stdout } = await push([
      join(dir, "a.wasm"),
      target("v1"),
      "--output=json",
    ]);

    const ref = `${registry.host}/${REPOSITORY}:v1@${digestOf("v1")}`;
    expect(stdout.split("\n")).toHaveLength(2);
    expect(JSON.parse(stdout)).toStrictEqual({
      ref,
      digest: digestOf("v1"),
      moduleDigest: sha256(WASM),
      sizeBytes: WASM.length,
      abi: 1,
      hasManifest: false,
      module: { type: "OCI", oci: { ref } },
      requires: null,
    });
  });

  it.each([
    {
      name: "there is no wasmfn.yaml",
      files: {},
      argv: [],
      want: /no manifest: there/,
    },
    {
      name: "--no-manifest is set",
      files: { "wasmfn.yaml": MANIFEST },
      argv: ["--no-manifest"],
      want: /^(?!.*manifest .*yaml)/,
    },
  ])("publishes no manifest when $name", async ({ files, argv, want }) => {
    const dir = dirOf({ "a.wasm": WASM, ...files });

    const { code, stdout, stderr } = await push([
      join(dir, "a.wasm"),
      target("v1"),
      ...argv,
    ]);

    expect(code).toBe(0);
    expect(manifestOf("v1").layers).toHaveLength(1);
    expect(stdout).toMatch(/\nrequires nothing: .*\n$/);
    expect(stderr).toMatch(want);
  });

  describe("from a project's out directory", () => {
    /** @param older the manifest that was written first */
    async function project(source: string, older = "out/wasmfn.yaml") {
      const dir = dirOf({ "wasmfn.yaml": source });
      await mkdir(join(dir, "out"));
      await writeFile(join(dir, "out/wasmfn.yaml"), "abi: 1\n");
      await writeFile(join(dir, "out/a.wasm"), WASM);
      await utimes(join(dir, older), 1, 1);
      return join(dir, "out/a.wasm");
    }

    it("publishes nothing if the manifest was edited after the build", async () => {
      const { code, stderr } = await push([
        await project(MANIFEST),
        target("v1"),
      ]);

      expect(code).toBe(2);
      expect(stderr).toMatch(
        /stale: .*out.wasmfn.yaml differs .* build the module again/u,
      );
      expect((await runModule(["inspect", target("v1")])).code).not.toBe(0);
    });

    it("only warns if the copy was edited", async () => {
      const file = await project(MANIFEST, "wasmfn.yaml");

      expect(await push([file, target("v1")])).toMatchObject({
        code: 0,
        stderr: expect.stringMatching(/warning: .* differs from/u),
      });
    });

    it.each([
      {
        name: "only the formatting changed",
        source: "\uFEFF# Edited.\r\nabi:  1\r\n",
        argv: [],
      },
      {
        name: "the copy is not used",
        source: MANIFEST,
        argv: ["--no-manifest"],
      },
    ])("publishes without a warning if $name", async ({ source, argv }) => {
      const { code, stderr } = await push([
        await project(source),
        target("v1"),
        ...argv,
      ]);

      expect(code).toBe(0);
      expect(stderr).not.toContain("differs");
    });
  });

  it("refuses an unknown fallback, and lists the valid ones", async () => {
    const dir = dirOf({
      "a.wasm": WASM,
      "wasmfn.yaml": "abi: 1\nfallbacks: [http, thread]",
    });

    const { code, stderr } = await push([join(dir, "a.wasm"), target("v1")]);

    expect(code).toBe(1);
    expect(stderr).toMatch(/fallbacks\[1\]: expected .*threads, got "thread"/u);
  });

  it("publishes the manifest given by --manifest", async () => {
    const dir = dirOf({
      "a.wasm": WASM,
      "wasmfn.yaml": "abi: 7",
      "other.yaml": "abi: 1\nname: other\n",
    });

    await push([
      join(dir, "a.wasm"),
      target("v1"),
      `--manifest=${join(dir, "other.yaml")}`,
    ]);

    expect(jsonBlob(manifestOf("v1").layers[1]?.digest)).toEqual({
      abi: 1,
      name: "other",
    });
  });

  it.each([
    {
      name: "an unknown field",
      manifest: "abi: 1\nrequire: {}\n",
      want: /its manifest is invalid: .*wasmfn\.yaml: unknown field require, did you mean requires$/,
    },
    {
      name: "an ABI that differs from the module's",
      manifest: "abi: 2\n",
      want: /declares abi 2, .* abi 1$/,
    },
    {
      name: "a minRuntime newer than this version",
      manifest: "abi: 1\nminRuntime: v999.0.0\n",
      want: /requires runtime v999\.0\.0 or newer/,
    },
  ])("refuses a manifest with $name", async ({ manifest, want }) => {
    const dir = dirOf({ "a.wasm": WASM, "wasmfn.yaml": manifest });

    const outcome = await push([join(dir, "a.wasm"), target("v1")]);

    expect(outcome).toMatchObject({ code: 1, stdout: "" });
    expect(lastLine(outcome.stderr)).toMatch(want);
    expect(registry.requestLines).toEqual([]);
  });

  it("accepts a manifest whose config schema has required fields", async () => {
    const schema = "config: { schema: { required: [greeting] } }";
    const dir = dirOf({
      "a.wasm": WASM,
      "wasmfn.yaml": `abi: 1\n${schema}\n`,
    });

    const outcome = await push([join(dir, "a.wasm"), target("v1")]);

    expect(outcome.code).toBe(0);
  });

  it("refuses a module that the engine refuses, with the engine's message", async () => {
    const dir = dirOf({ "a.wasm": WASM });
    const engines: EngineOptions[] = [];

    const outcome = await push(
      [join(dir, "a.wasm"), target("v1"), "--module-memory-limit=64Mi"],
      {
        engine: {
          load: () =>
            Promise.reject(new EngineError("module-invalid", "no such export")),
        },
        onEngine: (options) => engines.push(options),
      },
    );

    expect(outcome).toMatchObject({ code: 1, stdout: "" });
    expect(lastLine(outcome.stderr)).toBe(
      `module push: module ${join(dir, "a.wasm")}: no such export`,
    );
    expect(registry.requestLines).toEqual([]);
    expect(engines).toMatchObject([{ memoryLimitBytes: 64 * 1024 * 1024 }]);
    // The cache directory has been removed.
    await expect(readdir(engines[0]?.cacheDir ?? "")).rejects.toThrow("ENOENT");
  });

  it.each([
    {
      name: "an empty file",
      content: "",
      argv: [],
      code: 1,
      want: /: the file is empty$/,
    },
    {
      name: "a file above --max-module-size",
      content: Buffer.alloc(1024 * 1024 + 1),
      argv: ["--max-module-size=1"],
      code: 1,
      want: /1048577 bytes, --max-module-size allows 1Mi$/,
    },
    {
      name: "a missing file",
      content: null,
      argv: [],
      code: 2,
      want: /: no such file$/,
    },
    {
      name: "a missing manifest",
      content: WASM,
      argv: ["--manifest=/nowhere.yaml"],
      code: 2,
      want: /^module push: --manifest: cannot read "\/nowhere\.yaml"/,
    },
    {
      name: "an invalid flag value",
      content: WASM,
      argv: ["--module-memory-limit=x"],
      code: 2,
      want: /^module push: --module-memory-limit: expected/,
    },
    {
      name: "an annotation without a key",
      content: WASM,
      argv: ["--annotation==x"],
      code: 2,
      want: /^module push: --annotation: expected key=value/,
    },
  ])("exits with $code for $name", async ({ content, argv, code, want }) => {
    const dir = dirOf();
    if (content !== null) await writeFile(join(dir, "a.wasm"), content);

    const outcome = await push([join(dir, "a.wasm"), target("v1"), ...argv]);

    expect(outcome).toMatchObject({ code, stdout: "" });
    expect(lastLine(outcome.stderr)).toMatch(want);
    expect(registry.requestLines).toEqual([]);
  });

  it.each([
    {
      name: "a digest",
      ref: `example/greeter@sha256:${"0".repeat(64)}`,
      want: /expected registry\/repository\[:tag\], got .*: the digest of an artifact comes from its content/,
    },
    {
      name: "a password",
      ref: "https://user:hunter2@example.com/a",
      want: /^module push: reference: (?!.*hunter2)/,
    },
    {
      name: "an invalid repository name",
      ref: "A",
      want: /^module push: reference: /,
    },
    {
      name: "a scheme",
      ref: "oci://example.com/a:v1",
      want: /^module push: reference: .*"oci:\/\/", expected registry\/repository\[:tag\]\n$/,
    },
  ])("refuses a reference with $name", async ({ ref, want }) => {
    const dir = dirOf({ "a.wasm": WASM });

    const outcome = await push([join(dir, "a.wasm"), ref]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(outcome.stderr).toMatch(want);
    expect(outcome.stderr.split("\n")).toHaveLength(2);
  });

  it("refuses an invalid SOURCE_DATE_EPOCH", async () => {
    const dir = dirOf({ "a.wasm": WASM });

    const outcome = await push([join(dir, "a.wasm"), target("v1")], {
      env: { SOURCE_DATE_EPOCH: "today" },
    });

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(outcome.stderr).toMatch(/^module push: SOURCE_DATE_EPOCH: expected/);
  });

  it("prints the registry's error, escaped, and exits with 2", async () => {
    const dir = dirOf({ "a.wasm": WASM });
    const errors = [{ code: "DENIED", message: "no\u001b[2J way" }];
    registry.override = () => ({
      status: 403,
      body: JSON.stringify({ errors }),
    });

    const outcome = await push([join(dir, "a.wasm"), target("v1")]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(lastLine(outcome.stderr)).toContain("no\\u001b[2J way");
  });

  it.each([
    {
      name: "the manifest lookup returns HTTP 401",
      request: "GET manifests",
      response: { status: 401 },
      want: "the registry requires authentication",
    },
    {
      name: "the manifest lookup is redirected without a Location header",
      request: "GET manifests",
      response: { status: 307 },
      want: "HTTP 307 without",
    },
    {
      name: "starting an upload returns HTTP 403",
      request: "POST uploads",
      response: { status: 403 },
      want: "HTTP 403 Forbidden",
    },
    {
      name: "starting an upload returns HTTP 500",
      request: "POST uploads",
      response: { status: 500 },
      want: "HTTP 500 Internal Server Error",
    },
    {
      name: "starting an upload returns no Location header",
      request: "POST uploads",
      response: { status: 202 },
      want: "expected one Location header",
    },
    {
      name: "the upload location refuses the connection",
      request: "POST uploads",
      response: { status: 202, headers: { location: "http://127.0.0.1:1/" } },
      want: "the registry redirected to 127.0.0.1:1: connection refused (ECONNREFUSED)",
    },
    {
      name: "the blob upload returns HTTP 413",
      request: "PUT uploads",
      response: { status: 413 },
      want: "HTTP 413",
    },
    {
      name: "the manifest upload returns HTTP 200 instead of 201",
      request: "PUT manifests",
      response: { status: 200 },
      want: "expected HTTP 201, got 200",
    },
  ])(
    "names the reference only once in the error when $name",
    async ({ request, response, want }) => {
      const dir = dirOf({ "a.wasm": WASM });
      registry.override = ({ method, target: at }) =>
        request === `${method} ${/manifests|uploads/u.exec(at)?.[0]}`
          ? response
          : null;

      const outcome = await push([join(dir, "a.wasm"), target("v1")]);

      expect(outcome).toMatchObject({ code: 2, stdout: "" });
      const line = `module push: cannot push ${target("v1")}: ${want}`;
      // Compare only the prefix: for root, the message also names podman's credential file.
      expect(lastLine(outcome.stderr).slice(0, line.length)).toBe(line);
    },
  );

  it("names the reference only once when the connection is refused", async () => {
    const dir = dirOf({ "a.wasm": WASM });
    const ref = "127.0.0.1:1/a/b:v1";

    const outcome = await push([join(dir, "a.wasm"), ref]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(lastLine(outcome.stderr)).toBe(
      `module push: cannot push ${ref}: connection refused (ECONNREFUSED)`,
    );
  });

  it("names the reference only once when the Docker config is invalid", async () => {
    const dir = dirOf({ "a.wasm": WASM, "config.json": '{"auths":[]}' });

    const outcome = await push([join(dir, "a.wasm"), target("v1")], {
      env: { ...EPOCH, DOCKER_CONFIG: dir },
    });

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(lastLine(outcome.stderr)).toBe(
      `module push: cannot push ${target("v1")}: the runtime's Docker config (DOCKER_CONFIG): auths: expected a JSON object`,
    );
  });

  it("names REGISTRY_CA in the error when that variable points to an unreadable file", async () => {
    const dir = dirOf({ "a.wasm": WASM });

    const outcome = await push([join(dir, "a.wasm"), target("v1")], {
      env: { REGISTRY_CA: "c.example=/nowhere" },
    });

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(outcome.stderr).toMatch(
      /^module push: --registry-ca \(REGISTRY_CA\) c\.example: ENOENT/,
    );
  });

  it.each([
    {
      name: "an empty module path",
      argv: () => ["", target("v1")],
      want: () => 'module: expected the path of a file, got ""',
    },
    {
      name: "a directory as the module",
      argv: (dir: string) => [dir, target("v1")],
      want: (dir: string) => `module ${dir}: expected a file, got a directory`,
    },
    {
      name: "an empty reference",
      argv: (dir: string) => [join(dir, "a.wasm"), ""],
      want: () => 'reference: expected registry/repository[:tag], got ""',
    },
    {
      name: "a directory as the manifest",
      argv: (dir: string) => [
        join(dir, "a.wasm"),
        target("v1"),
        `--manifest=${dir}`,
      ],
      want: (dir: string) =>
        `--manifest: cannot read "${dir}": expected a file, got a directory`,
    },
  ])("exits with 2 for $name", async ({ argv, want }) => {
    const dir = dirOf({ "a.wasm": WASM });

    const outcome = await push(argv(dir));

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(lastLine(outcome.stderr)).toBe(`module push: ${want(dir)}`);
    expect(registry.requestLines).toEqual([]);
  });

  it("fails instead of ignoring a wasmfn.yaml that is a dangling symlink", async () => {
    const dir = dirOf({ "a.wasm": WASM });
    await symlink("nowhere", join(dir, "wasmfn.yaml"));

    const outcome = await push([join(dir, "a.wasm"), target("v1")]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(lastLine(outcome.stderr)).toContain("wasmfn.yaml");
    expect(registry.requestLines).toEqual([]);
  });

  it.each([
    ["--manifest=x.yaml", "--no-manifest"],
    ["--no-manifest", "--manifest=x.yaml"],
  ])("refuses %s combined with %s", async (...options) => {
    const dir = dirOf({ "a.wasm": WASM });

    await expect(
      push([join(dir, "a.wasm"), target("v1"), ...options]),
    ).resolves.toMatchObject({
      code: 2,
      stderr: expect.stringContaining(
        "option '--manifest' cannot be used with option '--no-manifest'",
      ),
    });
    expect(registry.requestLines).toEqual([]);
  });

  it.each([
    { name: "a missing reference", argv: ["a.wasm"] },
    { name: "an unknown output format", argv: ["a.wasm", "b", "--output=xml"] },
    { name: "a server-only flag", argv: ["a.wasm", "b", "--address=:1"] },
  ])("reports $name as a usage error", async ({ argv }) => {
    expect(await push(argv)).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/^error: /u),
    });
  });
});

function push(argv: readonly string[], world: World = {}) {
  return runModule(["push", ...argv], { env: EPOCH, ...world });
}

function target(tag: string): string {
  return `${registry.host}/${REPOSITORY}:${tag}`;
}

function loadingAs(abi: 1 | 2): Partial<Engine> {
  return {
    load: ({ digest, description }) =>
      Promise.resolve({ digest, description, abi, release: () => undefined }),
  };
}

function manifestOf(reference: string): StoredManifest {
  const text = store.manifests.get(reference)?.bytes.toString() ?? "null";
  return JSON.parse(text) as StoredManifest;
}

function digestOf(reference: string): string {
  return sha256(store.manifests.get(reference)?.bytes ?? "");
}

function jsonBlob(digest = ""): unknown {
  return JSON.parse(store.blobs.get(digest)?.toString() ?? "null");
}

function lastLine(text: string): string {
  return text.trimEnd().split("\n").at(-1) ?? "";
}
