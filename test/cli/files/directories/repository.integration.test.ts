import { generateKeyPairSync } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { textOf } from "../../../support/committed-files.js";
import { guest } from "../../../support/guests.js";
import { startScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import {
  PushRegistry,
  REPOSITORY,
  Store,
} from "../../../loader/oci/push-registry.js";
import { useInProcessWorkspace } from "../../../support/harness/in-process.js";
import { utf16 } from "../../../support/harness/workspace.js";
import { composition } from "../../../support/buckets.js";

const BASE = "repo/base/composition.yaml";

describe("a GitOps repository with other tools", () => {
  const { at, run, write } = useInProcessWorkspace();
  let registry;
  let pushRegistry;
  let host;
  const repository = () => `${host}/${REPOSITORY}`;
  beforeAll(async () => {
    registry = await startScriptedRegistry();
    pushRegistry = await new PushRegistry(new Store(), null).listen();
    const wasm = await guest("v1/hello");
    registry.addModule(REPOSITORY, { wasm, tag: "v1" });
    write("m.wasm", wasm);
    await run(`module push m.wasm ${pushRegistry.host}/${REPOSITORY}:v1`);
    write(
      "key.pub",
      generateKeyPairSync("ed25519").publicKey.export({
        type: "spki",
        format: "pem",
      }),
    );
  });
  afterAll(() => Promise.all([registry.stop(), pushRegistry.close()]));

  const base = () => readFileSync(at(BASE), "utf8");
  function add(files) {
    for (const [name, text] of Object.entries(files))
      write(
        `repo/${name}`,
        typeof text === "string" ? text.replaceAll("REPO", repository()) : text,
      );
  }
  function writeBase(ref) {
    const text = stringify(
      composition({ greet: { module: { type: "OCI", oci: { ref: "REF" } } } }),
    );
    add({ "base/composition.yaml": text.replace("REF", () => ref) });
  }
  beforeEach(() => {
    rmSync(at("repo"), { recursive: true, force: true });
    host = pushRegistry.host;
    add({ ".git/HEAD": "" });
    writeBase("REPO:v1");
  });

  it.each([
    [
      "a template for another function",
      "kind: Composition\n{{- if .Values.a }}\nspec: {}\n{{- end }}",
    ],
    [
      "a broken file that names the API in a comment",
      "# wasm.fn.crossplane.io/v1\na: [",
    ],
    [
      "a Composition with a malformed pipeline",
      "apiVersion: apiextensions.crossplane.io/v1\nkind: Composition\nspec: {pipeline: a}",
    ],
  ])("skips %s with a warning, unless it is named", async (_, text) => {
    add({ "other.yaml": text });

    for (const command of [
      "pin repo",
      "pin --check repo",
      `module push m.wasm ${repository()}:v1 --pin repo`,
    ])
      expect(await run(command)).toMatchObject({
        code: 0,
        stderr: expect.stringMatching(
          /warning: .*--exclude repo\/other\.yaml/u,
        ),
      });
    expect((await run("pin repo repo/other.yaml")).code).toBe(2);
  });

  it("suggests --exclude for an invalid file that has an Input", async () => {
    add({ "broken.yaml": "apiVersion: wasm.fn.crossplane.io/v1\nmodule: [" });

    expect(await run("pin --check repo")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("--exclude repo/broken.yaml"),
    });
  });

  it("accepts the manual's Renovate recipe, which captures what pin --in-ref writes", async () => {
    const recipe = textOf("examples/renovate.json");
    add({ "renovate.json": recipe });

    await run("pin --in-ref repo");

    const [pattern] = JSON.parse(recipe).customManagers[0].matchStrings;
    expect(new RegExp(pattern).exec(base()).groups).toEqual({
      depName: repository(),
      currentValue: "v1",
      currentDigest: expect.stringMatching(/^sha256:/u),
    });
    expect((await run("pin --check repo")).code).toBe(0);
  });

  it.each([
    '"REPO:{{ .Values.tag }}"',
    "{{ .Values.ref | quote }}",
    "REPO:${tag}",
  ])("explains the templated ref %s", async (ref) => {
    writeBase(ref);

    expect(await run("pin repo")).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /composition\.yaml.*tag@digest in its values/u,
      ),
    });
  });

  describe.each([
    ["pin", 0],
    ["validate --allow-unpinned-tags", 0],
    ["module compile --check --compiled-code-public-key key.pub", 1],
  ])("%s", (command, code) => {
    // `module compile` downloads the module, which the push registry does not support.
    beforeEach(() => {
      host = registry.authority;
      writeBase("REPO:v1");
    });

    it("skips and counts files that cannot hold an Input, unless one is named", async () => {
      add({
        "mkdocs.yml": "index: !!python/name:material.emoji",
        "chart/templates/a.yaml":
          "kind: ConfigMap\n{{- with .Values.a }}\na: b\n{{- end }}",
        "latin1.yaml": Buffer.from("a: é", "latin1"),
        "huge.yaml": Buffer.alloc(17e6, "a"),
      });

      expect(await run(`${command} repo`)).toMatchObject({
        code,
        stderr: expect.stringContaining("files that cannot hold an Input: 4"),
      });
      expect((await run(`${command} ${BASE} repo/mkdocs.yml`)).code).toBe(2);
    });

    it("skips CRDs without parsing them, even of a kind named Input", async () => {
      const crd =
        "kind: CustomResourceDefinition\nspec: {names: {kind: Input}}";
      add({ "crds/inputs.yaml": crd, "crds/broken.yaml": `${crd}\n[` });

      expect(await run(`${command} repo`)).toMatchObject({
        code,
        stderr: expect.stringContaining("files that cannot hold an Input: 2"),
      });
    });

    it("reads an Input in a file of CRDs", async () => {
      add({
        "bundle.yaml": `kind: CustomResourceDefinition
---
apiVersion: wasm.fn.crossplane.io/v1
kind: Input
module: {type: OCI, oci: {ref: "not a reference"}}`,
      });

      const { stdout, stderr } = await run(`${command} repo`);

      expect(stdout + stderr).toMatch(/bundle\.yaml:5: .*module\.oci\.ref/u);
    });

    it("refuses a broken file that may hold an Input, unless it is excluded", async () => {
      add({
        "old/a/broken.yaml": utf16(
          "apiVersion: wasm.fn.crossplane.io/v1\nmodule: [",
        ),
      });

      expect(await run(`${command} repo`)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining("broken.yaml"),
      });
      for (const pattern of [
        "old",
        "old/",
        "old/**",
        "./repo/old",
        at("repo/old"),
        "bro*.yaml",
      ])
        expect(await run(`${command} repo --exclude ${pattern}`)).toMatchObject(
          { code, stderr: expect.stringContaining("--exclude matches: 1") },
        );
    });
  });
});
