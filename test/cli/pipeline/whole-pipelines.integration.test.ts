import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { parse, parseAllDocuments } from "yaml";

import { cannedModule, desiring } from "../../support/canned-module.js";
import { textOf } from "../../support/committed-files.js";
import { guest } from "../../support/guests.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { serveFunction } from "../function-server.js";
import { useInProcessWorkspace } from "../../support/harness/in-process.js";
import { composition, inputOf, xr } from "../../support/buckets.js";

const functions = (annotations: Record<string, object>) => ({
  apiVersion: "v1",
  kind: "List",
  items: Object.entries(annotations).map(([name, given]) => ({
    apiVersion: "pkg.crossplane.io/v1",
    kind: "Function",
    metadata: { name, annotations: given },
  })),
});
const development = (port: number) => ({
  "render.crossplane.io/runtime": "Development",
  "render.crossplane.io/runtime-development-target": `127.0.0.1:${port}`,
});
/** The protobuf bytes of the step's input nested under a `config` key. */
const AS_CONFIG =
  "config\x12\x10\x2a\x0e\x0a\x0c\x0a\x04size\x12\x04\x1a\x02xl";

describe("pipelines with other functions", () => {
  const { run, write } = useInProcessWorkspace();
  beforeAll(async () => {
    const seen = { when: "converted", then: desiring({ saw: "other" }) };
    write("old.wasm", await cannedModule(desiring({ saw: "nothing" }), seen));
    write("new.wasm", await cannedModule(desiring({ saw: "nothing" })));
    write(
      "other/fn.wasm",
      await cannedModule(
        {},
        { when: AS_CONFIG, then: desiring({ by: "converted" }) },
      ),
    );
    write("xr.yaml", xr("a/one"));
    write("ours.yaml", composition({ ours: {} }));
    const mixed = composition({ other: null, ours: {} });
    Object.assign(mixed.spec.pipeline[0], { input: { size: "xl" } });
    write("mixed.yaml", mixed);
    write(
      "functions.yaml",
      functions({ "function-wasm": {}, "function-other": {} }),
    );
  });

  const render = (args: string) => run(`render xr.yaml ${args} --module-dir .`);
  const compare = (args: string) =>
    run(
      `module compare old.wasm new.wasm --xrs xr.yaml --composition mixed.yaml ${args}`,
    );
  async function serve() {
    const server = await serveFunction(() =>
      desiring({ by: "converted, in a server" }),
    );
    onTestFinished(() => server.close());
    return server;
  }

  it("render runs function-wasm steps in-process when the Functions file names no development target", async () => {
    expect(await render("ours.yaml functions.yaml")).toEqual(
      await render("ours.yaml"),
    );
    expect((await render("ours.yaml functions.yaml")).code).toBe(0);
  });

  it("render calls function-wasm remotely when the Functions file names a development target", async () => {
    const server = await serve();
    write("dev.yaml", functions({ "function-wasm": development(server.port) }));

    expect((await render("ours.yaml dev.yaml")).stdout).toContain(
      "in a server",
    );
  });

  it("render and compare run a pipeline that mixes a remote function with function-wasm steps", async () => {
    const server = await serve();
    write(
      "dev.yaml",
      functions({
        "function-wasm": {},
        "function-other": development(server.port),
      }),
    );

    expect((await render("mixed.yaml dev.yaml")).stdout).toContain(
      "saw: other",
    );
    expect((await compare("--functions dev.yaml")).stdout).toContain(
      "data.saw: other → nothing",
    );
  });

  it.each([
    ["mixed.yaml", "without a Functions file"],
    ["mixed.yaml functions.yaml", "with a Functions file"],
  ])(
    "render runs a function converted to a module $1, and passes the step's input as its config",
    async (files) => {
      expect(
        await render(`${files} --function-module function-other=other/fn.wasm`),
      ).toMatchObject({
        code: 0,
        stderr: expect.stringMatching(
          /^.* without apiVersion and kind \[step-invalid\]\n$/u,
        ),
        stdout: expect.stringContaining("saw: other"),
      });
      expect(await render(files)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining(
          '--function-module "function-other=<file or OCI reference>"',
        ),
      });
    },
  );

  it("render pulls a converted module by tag, and still refuses a bare tag in an Input", async () => {
    const registry = await startScriptedRegistry();
    onTestFinished(() => registry.stop());
    registry.addModule("other", {
      wasm: await cannedModule(desiring({ by: "converted" })),
      tag: "v1",
    });
    const ref = `${registry.authority}/other:v1`;
    write(
      "tagged.yaml",
      composition({
        other: null,
        ours: { module: { type: "OCI", oci: { ref, expectedDigest: "" } } },
      }),
    );
    const flag = `--function-module function-other=${ref}`;

    expect((await render(`mixed.yaml ${flag}`)).stdout).toContain("saw: other");
    expect((await render(`tagged.yaml ${flag}`)).stderr).toContain(
      "--allow-unpinned-tags",
    );
    expect(
      (await render(`tagged.yaml ${flag} --allow-unpinned-tags`)).code,
    ).toBe(0);
  });

  it.each([
    [
      "function-typo=other/fn.wasm",
      'no step calls the function "function-typo", expected "function-other", "function-wasm"',
      "names a function that no step calls",
    ],
    [
      "function-wasm=other/fn.wasm",
      '"function-wasm" is function-wasm',
      "names function-wasm itself",
    ],
    [
      "function-other=./none.wasm",
      '--function-module "function-other": ',
      "points to a missing file",
    ],
    [
      "function-other=old.wasm --function-module function-other=new.wasm",
      "is given twice",
      "is given twice for one function",
    ],
    ["other/fn.wasm", "expected key=value", "has no function name"],
  ])(
    "render and compare refuse a --function-module that $2",
    async (value, want) => {
      const flag = `--function-module ${value}`;

      for (const ended of [
        await render(`mixed.yaml ${flag}`),
        await compare(flag),
      ])
        expect(ended).toMatchObject({
          code: 2,
          stdout: "",
          stderr: expect.stringContaining(want),
        });
    },
  );

  it("compare is inconclusive when it cannot run an earlier step, and finds the change once --function-module supplies that step", async () => {
    expect(await compare("")).toMatchObject({
      code: 2,
      stdout: expect.stringMatching(
        /no change was found, but the step "other" .* --function-module/u,
      ),
    });
    expect(
      await compare("--function-module function-other=other/fn.wasm"),
    ).toMatchObject({
      code: 1,
      stdout: expect.stringContaining("data.saw: other → nothing"),
    });
  });

  it("compare is inconclusive when an earlier step lacks a required resource, unless --allow-unmatched is given", async () => {
    const settings = {
      apiVersion: "v1",
      kind: "ConfigMap",
      match: { case: "matchName", value: "settings" },
    };
    write(
      "reader/fn.wasm",
      await cannedModule({ requirements: { resources: { settings } } }),
    );
    const flags = "--function-module function-other=reader/fn.wasm";
    const stdout = expect.stringContaining('the pipeline requires "settings"');

    expect(await compare(flags)).toMatchObject({ code: 2, stdout });
    expect(await compare(`${flags} --allow-unmatched`)).toMatchObject({
      code: 0,
      stdout,
    });
  });

  it("compare accepts two versions of a converted module", async () => {
    const { stdout } = await run(
      "module compare other/fn.wasm new.wasm --xrs xr.yaml --composition mixed.yaml --function-module function-other=other/fn.wasm",
    );

    expect(stdout).toContain("data.by: converted → (none)");
  });

  it("render --quiet prints only YAML and errors, with xprin's command line", async () => {
    const { subcommands } = parse(textOf("examples/xprin/xprin-config.yaml"));
    const line = `${subcommands.render} xr.yaml ours.yaml functions.yaml`;
    write("out/old.wasm", await guest("v1/log"));

    const quiet = await run(line);
    const loud = await run(line.replace(" --quiet", ""));

    expect(loud.stderr).toContain("render: info: ");
    expect(quiet).toEqual({ code: 0, stdout: loud.stdout, stderr: "" });
    expect(await run(`${line} --module-dir=other`)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("returned a fatal result"),
    });
  });

  it("render needs no Composition for an Operation, but does for an XR", async () => {
    write(
      "operation/old.wasm",
      await cannedModule(desiring({}, { name: "made" })),
    );
    write("operation.yaml", {
      apiVersion: "ops.crossplane.io/v1alpha1",
      kind: "Operation",
      metadata: { name: "op" },
      spec: composition({ ours: {} }).spec,
    });

    const { code, stdout, stderr } = await run(
      "render operation.yaml --module-dir operation",
    );

    expect(code).toBe(0);
    expect(parseAllDocuments(stdout).map((one) => one.get("kind"))).toEqual([
      "Operation",
      "ConfigMap",
    ]);
    expect(stderr).toContain("ConfigMap without metadata.namespace");
    expect(await run("render xr.yaml")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("missing argument 'composition'"),
    });
  });

  it.each([
    [
      { apiVersion: "guestfn.crossplane.io/v1" },
      2,
      "write apiVersion: wasm.fn.crossplane.io/v1,",
      "apiVersion",
    ],
    [
      { config: { from: "spec.config" } },
      0,
      'write configFrom: "spec.config"',
      "config.from",
    ],
  ])(
    "render and validate suggest the equivalent of guestfn's $3",
    async (fields, code, want) => {
      write("guestfn.yaml", composition({ ours: inputOf(fields) }));

      for (const ended of [
        await render("guestfn.yaml"),
        await run("validate guestfn.yaml --module-dir ."),
      ])
        expect([ended.code, ended.stdout + ended.stderr]).toEqual([
          code,
          expect.stringContaining(want),
        ]);
    },
  );
});
