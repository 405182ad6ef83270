import { readFileSync, rmSync } from "node:fs";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { guest } from "../../support/guests.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../support/scripted-registry.js";
import { composition } from "./workspace.js";
import { useInProcessWorkspace } from "./in-process.js";

const REF = "/spec/pipeline/0/input/module/oci/ref";
const OTHER = `sha256:${"0".repeat(64)}`;

describe("pin with Kustomize and Helm", () => {
  const { at, run, sh, write } = useInProcessWorkspace();
  let registry: ScriptedRegistry;
  let ref: string;
  let digest: string;
  beforeAll(async () => {
    registry = await startScriptedRegistry();
    write("m.wasm", await guest("v1/hello"));
    digest = registry.addModule("m/g", {
      wasm: await guest("v1/hello"),
      tag: "v1",
    }).manifestDigest;
    ref = `${registry.authority}/m/g:v1`;
  });
  afterAll(() => registry.stop());

  const base = () => readFileSync(at("repo/base/composition.yaml"), "utf8");
  const writeBase = (oci: object) =>
    write(
      "repo/base/composition.yaml",
      stringify(composition({ greet: { module: { type: "OCI", oci } } })),
    );
  const writeOverlay = (fields: object, dir = "prod") =>
    write(`repo/${dir}/kustomization.yaml`, {
      resources: ["../base"],
      ...fields,
    });
  const replace = {
    op: "replace",
    path: REF,
    value: `example.org/m/g:v2@${OTHER}`,
  };
  const target = { kind: "Composition", name: "buck.*" };
  const inline = (...operations: object[]) => [
    { target, patch: stringify(operations) },
  ];
  beforeEach(() => {
    rmSync(at("repo"), { recursive: true, force: true });
    writeBase({ ref });
    write("repo/base/kustomization.yaml", { resources: ["composition.yaml"] });
    write("repo/prod/module.yaml", [replace]);
    writeOverlay({ patches: [{ target, path: "module.yaml" }] });
  });

  it.each(["repo", "repo/base", "repo/base/composition.yaml"])(
    "`pin %s` refuses to break an overlay, names the patch and suggests tag@digest",
    async (location) => {
      const before = base();

      const { code, stderr } = await run(`pin ${location}`);

      expect([code, base()]).toEqual([2, before]);
      expect(stderr).toContain(
        "the Kustomize patch repo/prod/module.yaml replaces module.oci.ref",
      );
      expect(stderr).toContain(
        `run pin --in-ref, or write the tag@digest form, ref: ${ref}@${digest}`,
      );
    },
  );

  it.each([
    ["an inline patch", () => writeOverlay({ patches: inline(replace) })],
    [
      "patchesJson6902",
      () =>
        writeOverlay({ patchesJson6902: [{ target, path: "module.yaml" }] }),
    ],
    [
      "a replacement",
      () =>
        writeOverlay({
          replacements: [
            {
              targets: [
                {
                  select: target,
                  fieldPaths: [
                    "spec.pipeline.[step=greet].input.module.oci.ref",
                  ],
                },
              ],
            },
          ],
        }),
    ],
    [
      "a component",
      () => {
        writeOverlay({ components: ["../part"] });
        writeOverlay({ resources: [], patches: inline(replace) }, "part");
      },
    ],
    [
      "an overlay of an overlay",
      () => {
        writeOverlay({});
        writeOverlay(
          { resources: ["../../prod"], patches: inline(replace) },
          "eu/west",
        );
      },
    ],
  ])("detects a module ref that is overridden by %s", async (_, arrange) => {
    arrange();

    expect(await run("pin repo/base")).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/the Kustomize patch repo\/\S+\.yaml/u),
    });
  });

  it.each([
    [
      "also sets expectedDigest",
      {
        patches: inline(replace, {
          ...replace,
          path: REF.replace("ref", "expectedDigest"),
        }),
      },
    ],
    [
      "is for another step",
      { patches: inline({ ...replace, path: REF.replace("0", "1") }) },
    ],
    [
      "is for another Composition",
      { patches: [{ target: { name: "other" }, path: "module.yaml" }] },
    ],
    ["is for another base", { resources: [], patches: inline(replace) }],
  ])("pins the module when the overlay's patch %s", async (_, fields) => {
    writeOverlay(fields);

    expect((await run("pin repo")).code).toBe(0);
    expect(base()).toContain(`expectedDigest: ${digest}`);
  });

  it.each([
    ["", "unquoted"],
    ['"', "double-quoted"],
    ["'", "single-quoted"],
  ])("writes tag@digest with --in-ref, and keeps the ref $1", async (quote) => {
    write(
      "repo/base/composition.yaml",
      base().replace(ref, `${quote}${ref}${quote} # note`),
    );
    const before = base();

    expect((await run("pin repo --in-ref")).code).toBe(0);
    expect(base()).toBe(before.replace(ref, `${ref}@${digest}`));
    expect(await run("pin repo --check")).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(
        "repo/prod/module.yaml: the ref in this patch was not checked",
      ),
    });
  });

  it("fails --check for an overlay that is already broken", async () => {
    writeBase({ ref, expectedDigest: digest });

    expect(await run("pin repo --check")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        "remove expectedDigest and write the tag@digest form",
      ),
    });
  });

  it("module push --pin publishes nothing if pinning would break an overlay", async () => {
    expect(
      await run(`module push m.wasm ${ref} --pin repo/base`),
    ).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /repo\/prod\/module.yaml.*nothing was published/u,
      ),
    });
  });

  it("checks stdin, and does not rewrite it", async () => {
    const piped = (args: string) =>
      sh(`function-wasm pin ${args} < repo/base/composition.yaml`);

    writeBase({ ref: `${ref}@${OTHER}` });
    expect(await piped("--check -")).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(
        /^<stdin>:\d+: step greet: .* resolves to/u,
      ),
    });
    writeBase({ ref: `${ref}@${digest}` });
    expect((await piped("--check -")).code).toBe(0);
    expect(await piped("-")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("add --check"),
    });
    expect((await sh("true | function-wasm pin --check -")).code).toBe(2);
  });
});
