import { generateKeyPairSync } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { codeBlock } from "../../cluster/code-blocks.js";
import { guest } from "../../support/guests.js";
import { utf16 } from "../../support/project.js";
import { startScriptedRegistry } from "../../support/scripted-registry.js";
import { useInProcessWorkspace } from "./in-process.js";
import { composition } from "./workspace.js";

const DIGEST = `sha256:${"0".repeat(64)}`;
const BASE = "repo/base/composition.yaml";
const FIELD = {
  "fields.yaml":
    "images: [{kind: Composition, path: 'spec/pipeline[]/input/module/oci/ref'}]",
};
const MARKER = '# {"$imagepolicy": "flux-system:fn"}';
const renovate = (rest) => String.raw`{ // JSON5
  customManagers: [{ matchStrings: ['ref: (?<depName>[^\\s@]+):(?<currentValue>v\\d+)${rest}'] }] }`;

describe("a GitOps repository with other tools", () => {
  const { at, run, write } = useInProcessWorkspace();
  let registry;
  const repository = () => `${registry.authority}/fn`;
  beforeAll(async () => {
    registry = await startScriptedRegistry();
    const wasm = await guest("v1/hello");
    registry.addModule("fn", { wasm, tag: "v1" });
    write("m.wasm", wasm);
    write(
      "key.pub",
      generateKeyPairSync("ed25519").publicKey.export({
        type: "spki",
        format: "pem",
      }),
    );
  });
  afterAll(() => registry.stop());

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
    add({ ".git/HEAD": "" });
    writeBase("REPO:v1");
  });

  describe.each([
    {
      tool: "Kustomize images",
      file: "prod/kustomization.yaml",
      text: "images:\n- name: REPO\n  newTag: v2\n",
      more: `  digest: ${DIGEST}`,
      fix: "add the new tag's digest",
    },
    {
      tool: "Flux in Kustomize images",
      file: "prod/kustomization.yaml",
      text: `images:\n- name: REPO\n  newTag: v2 # {"$imagepolicy": "a:b:tag"}\n  digest: ${DIGEST}`,
      more: ' # {"$imagepolicy": "a:b:digest"}',
      fix: ":digest marker",
    },
    {
      tool: "an ImageTagTransformer",
      file: "prod/images.yaml",
      text: "imageTag:\n  name: REPO\n  newTag: 2\n",
      more: `  digest: ${DIGEST}`,
      fix: "add the new tag's digest",
    },
    {
      tool: "an Argo CD Application",
      file: "app.yaml",
      text: "kustomize:\n  images:\n  - REPO=example.org/fn:v2",
      more: `@${DIGEST}`,
      fix: "add the new tag's digest",
    },
    {
      tool: "Flux",
      comment: MARKER,
      file: "policy.yaml",
      text: "kind: ImagePolicy\nmetadata: {name: fn}\nspec:\n  policy: {}\n",
      more: "  digestReflectionPolicy: IfNotPresent",
      fix: "digestReflectionPolicy",
    },
    {
      tool: "Argo CD Image Updater",
      file: "app.yaml",
      text: "argocd-image-updater.argoproj.io/image-list: fn=REPO:v1\n",
      more: "argocd-image-updater.argoproj.io/fn.update-strategy: digest",
      fix: "strategy to digest",
    },
    {
      tool: "Renovate",
      file: ".github/renovate.json5",
      text: renovate(""),
      fixed: renovate("(@(?<currentDigest>.*))?"),
      fix: "currentDigest",
    },
  ])(
    "$tool",
    ({ comment = "", file, fix, more, text, fixed = text + more }) => {
      beforeEach(() => {
        writeBase(`REPO:v1 ${comment}`);
        add({ ...FIELD, [file]: text });
      });

      it("stops pin, which names the file and the fix", async () => {
        const before = base();

        for (const command of [
          "pin repo",
          `pin --in-ref ${BASE}`,
          `module push m.wasm ${repository()}:v1 --pin ${BASE}`,
        ]) {
          const { code, stderr } = await run(command);

          expect([code, base()]).toEqual([2, before]);
          expect(stderr).toContain(`repo/${file}`);
          expect(stderr).toContain(fix);
        }
      });

      it("works with --in-ref after the fix, and fails --check without it", async () => {
        add({ [file]: fixed });

        expect(await run("pin repo")).toMatchObject({
          code: 2,
          stderr: expect.stringContaining("run pin --in-ref"),
        });
        expect((await run("pin --in-ref repo")).code).toBe(0);
        expect((await run("pin --check repo")).code).toBe(0);
        add({ [file]: text });
        expect((await run("pin --check repo")).code).toBe(1);
      });
    },
  );

  it.each([
    ["a Flux marker", MARKER, {}],
    ["a Renovate preset", "# renovate: datasource=docker", {}],
    [
      "yq",
      "",
      {
        ".github/workflows/a.yml": `run: yq -i '.spec.pipeline[0].input.module.oci.ref = env(REF)' base/composition.yaml`,
      },
    ],
    [
      "a Flux patch",
      "",
      {
        "flux.yaml":
          "apiVersion: kustomize.toolkit.fluxcd.io/v1\npatch: |\n  - {op: replace, path: /spec/pipeline/0/input/module/oci/ref, value: REPO:v2}",
      },
    ],
  ])(
    "refuses an existing expectedDigest beside %s",
    async (_, comment, files) => {
      await run("pin repo");
      write(
        BASE,
        base().replace("fn:v1", () => `fn:v1 ${comment}`),
      );
      add(files);

      expect(await run("pin --check repo")).toMatchObject({
        code: 1,
        stderr: expect.stringContaining("remove expectedDigest"),
      });
    },
  );

  it.each([
    [
      "an images entry without the field configuration",
      { "k.yaml": "images: [{name: REPO, newTag: v2}]" },
    ],
    [
      "an images entry for a mirror",
      { ...FIELD, "k.yaml": "images: [{name: REPO, newName: example.org/fn}]" },
    ],
    [
      "updaters of other images",
      {
        ...FIELD,
        "k.yaml":
          "images: [{name: REPO2, newTag: v2}]\nargocd-image-updater.argoproj.io/image-list: REPO2",
        "renovate.json": renovate("").replace("ref:", "image:"),
      },
    ],
  ])("ignores %s", async (_, files) => {
    add(files);

    expect((await run("pin repo")).code).toBe(0);
  });

  it("accepts the manual's Renovate recipe, which captures what pin --in-ref writes", async () => {
    const recipe = codeBlock("docs/publishing.md", "json", "customManagers");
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

    it("refuses a broken file that may hold an Input, unless it is excluded", async () => {
      add({ "old/a/broken.yaml": utf16("kind: Composition\nspec: [") });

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
