import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { create, fromBinary, type JsonObject } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parse, parseAllDocuments, stringify } from "yaml";

import {
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../../src/gen/run_function_pb.js";
import { root, textOf } from "../repo/committed-files.js";
import { moduleWithResponse } from "../support/fixed-response.js";
import { guest } from "../support/guests.js";
import { importFromTemplate } from "../support/typescript-example.js";

const [intro = "", ...sections] = textOf("docs/cookbook.md").split(/^## /mu);
const [hook, labels, gate, environment, teams, cached, lookup, ordered] =
  sections.map(recipeOf) as [
    ...[Recipe, Recipe, Recipe, Recipe, Recipe, Recipe, Recipe, Recipe],
  ];

const ORDERED_RESOURCES = ["subnets", "database", "database-uses-subnets"];

/** A section of docs/cookbook.md. */
interface Recipe {
  readonly title: string;
  readonly composition: string;
  readonly xr: string;
  /** `src/function.ts`, or empty. */
  readonly source: string;
  readonly command: string;
  /** YAML blocks after the Composition and the XR's spec. */
  readonly otherYaml: readonly string[];
  /** `policy.cedar`, or empty. */
  readonly policy: string;
  /** The error message that the recipe shows. */
  readonly message: string;
}

interface Composition {
  readonly spec: { pipeline: { readonly input: JsonObject }[] };
}

/**
 * Tests the recipes of docs/cookbook.md. No module is fetched, so the page's hosts are never
 * contacted.
 */
describe.concurrent("integration/cookbook", () => {
  let dir = "";

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), "cookbook-"));
  });
  afterAll(async () => {
    await rm(dir, { recursive: true });
  });

  it.each([hook, labels, gate, environment, teams, cached, ordered])(
    "admits the Composition of the $title recipe",
    async ({ command, composition, xr }) => {
      const { code, output } = await run(command, composition, xr);

      expect(output).toContain("\n1 admitted, 0 refused, ");
      expect(code).toBe(0);
    },
  );

  it("the hook recipe refuses another team's module, and admits an XR without a hook", async () => {
    const foreign = teams.xr.replace("acme/team-a/", "acme/team-b/");
    const none = hook.xr.replace(/^spec:.*/msu, "spec: {}");

    const refused = await run(teams.command, teams.composition, foreign);
    const admitted = await run(hook.command, hook.composition, none);

    expect(refused.output).toContain(teams.message);
    expect(admitted.output).toContain("\n1 admitted, 0 refused, ");
  });

  it("the hook recipe may add a ConfigMap, but any other change is refused", async () => {
    const bucket = stateWithBucket("eu-west-1");
    const other = stateWithBucket("us-east-1");

    const added = await runRecipe(hook, { observed: bucket, desired: bucket });
    const changed = await runRecipe(hook, { observed: bucket, desired: other });

    expect(added.desired?.resources["hook-settings"]?.resource).toMatchObject({
      kind: "ConfigMap",
      data: { BUCKET: "shop-1a2b" },
    });
    expect(await render(hook, added)).toMatchObject({ code: 0 });
    expect((await render(hook, changed)).output).toContain(hook.message);
  });

  it("the hook recipe keeps its ConfigMap while the bucket does not exist", async () => {
    const { desired } = await runRecipe(hook, {});

    expect(desired?.resources["hook-settings"]?.resource).toMatchObject({
      data: { BUCKET: expect.stringMatching(/^shop-[0-9a-f]{12}$/u) },
    });
  });

  it("the labelling recipe labels every resource, and requires a cost center", async () => {
    const desired = stateWithBucket("eu-west-1");

    const labelled = await runRecipe(labels, { desired });
    const refused = await runRecipe({ ...labels, xr: "spec: {}" }, { desired });

    expect(labelled.desired?.resources["bucket"]?.resource).toMatchObject({
      metadata: {
        name: "shop-1a2b",
        labels: { a: "b", "managed-by": "platform", "cost-center": "4711" },
      },
    });
    expect(refused.results).toMatchObject([{ message: labels.message }]);
  });

  it("the gate recipe accepts only European regions, and may not change the desired state", async () => {
    const european = stateWithBucket("eu-west-1");
    const american = stateWithBucket("us-east-1");

    const passed = await runRecipe(gate, { desired: european });
    const refused = await runRecipe(gate, { desired: american });
    const changed = await render(gate, { ...refused, results: [] });

    expect(passed).toMatchObject({ results: [], desired: european });
    expect(refused.results).toMatchObject([{ message: gate.message }]);
    expect(changed.output).toContain("does not permit (composeResource)");
  });

  it("reads the EnvironmentConfig from the context", async () => {
    const [, config] = parseAllDocuments(environment.composition);
    const { data } = config?.toJS() as { data: JsonObject };
    const key = "apiextensions.crossplane.io/environment";

    const configured = await runRecipe(environment, {
      context: { [key]: data },
    });
    const refused = await runRecipe(environment, { context: { [key]: {} } });

    expect(configured.desired?.resources["settings"]?.resource).toMatchObject({
      data: { DOMAIN: "example.com" },
    });
    expect(refused.results).toMatchObject([{ message: environment.message }]);
  });

  it.each([
    { subnets: "False", database: false, want: ["subnets"] },
    { subnets: "True", database: false, want: ORDERED_RESOURCES },
    { subnets: "False", database: true, want: ORDERED_RESOURCES },
  ])(
    "the ordering recipe returns $want.length resources if the subnet group has Ready=$subnets and the database's existence is $database",
    async ({ subnets, database, want }) => {
      const conditions = [{ type: "Ready", status: subnets }];
      const resources = {
        subnets: { resource: { status: { conditions } } },
        ...(database && { database: { resource: { kind: "Instance" } } }),
      };

      const { desired } = await runRecipe(ordered, { observed: { resources } });

      expect(Object.keys(desired?.resources ?? {})).toEqual(want);
    },
  );

  it("covers every recipe and YAML block of the cookbook", () => {
    expect(sections.map((each) => recipeOf(each).otherYaml.length)).toEqual([
      1, 0, 0, 0, 0, 0, 1, 1,
    ]);
  });

  it("shows an XRD fragment that declares spec.hook", async () => {
    const input = {
      ...lastInput(hook.composition),
      module: { type: "Path", path: "0.wasm" },
    };
    const composition = parse(hook.composition) as Composition;
    composition.spec.pipeline = [{ ...composition.spec.pipeline[1], input }];
    const module = await moduleWithResponse(create(RunFunctionResponseSchema));
    const properties: unknown = parse(hook.otherYaml.join(""));

    const result = await run(
      "function-wasm render xr.yaml composition.yaml --module-dir out --xrd xrd.yaml",
      stringify(composition),
      hook.xr,
      { "out/0.wasm": module, "xrd.yaml": definitionWith(properties) },
    );

    expect(result).toMatchObject({ code: 0 });
    // render does not prune an XR's spec, so compare the fields here.
    expect(parse(hook.xr)).toHaveProperty("spec", {
      hook: { ref: expect.any(String) },
    });
    expect(properties).toHaveProperty("hook.properties.ref.type", "string");
  });

  it("shows a --context option that module run accepts", async () => {
    const [, value = ""] = /`--context '(.+?)'`/u.exec(sections.join("")) ?? [];
    const module = await moduleWithResponse(create(RunFunctionResponseSchema));

    const result = await run(
      ["module", "run", "out/0.wasm", "--xr", "xr.yaml", "--context", value],
      "",
      environment.xr,
      { "out/0.wasm": module },
    );

    expect(result).toMatchObject({ code: 0 });
  });

  it("grants egress and a credential only if the policy has a rule for each", async () => {
    const { command, composition, xr, otherYaml, policy } = lookup;
    const module = await guest("v2/echo");
    const validate = (rules: string) =>
      run(command, composition, xr, {
        "out/lookup.wasm": module,
        "out/wasmfn.yaml": otherYaml.join(""),
        "policy.cedar": rules,
      });

    const admitted = await validate(policy);
    const refused = await validate(policy.slice(0, policy.indexOf(";") + 1));

    expect(admitted.output).toContain("\n1 admitted, 0 refused, ");
    expect(refused.output).toContain(lookup.message);
  });

  /** Runs a function-wasm command in a new directory. */
  async function run(
    command: string | readonly string[],
    composition: string,
    xr: string,
    files: Readonly<Record<string, Uint8Array | string>> = {},
  ): Promise<{ code: number; output: string }> {
    const cwd = await mkdtemp(join(dir, "reader-"));
    await mkdir(join(cwd, "out"));
    await writeFile(join(cwd, "composition.yaml"), composition);
    await writeFile(join(cwd, "xr.yaml"), xr);
    for (const [name, bytes] of Object.entries(files))
      await writeFile(join(cwd, name), bytes);
    const args =
      typeof command === "string"
        ? command.trim().split(" ").slice(1)
        : command;
    return await new Promise((resolve) => {
      execFile(
        process.execPath,
        [join(root, "dist/main.js"), ...args],
        { cwd, env: { PATH: process.env["PATH"], XDG_CACHE_HOME: dir } },
        (error, stdout, stderr) => {
          resolve({ code: Number(error?.code ?? 0), output: stdout + stderr });
        },
      );
    });
  }

  /** Runs the recipe's function on its Input and XR in Node, without WebAssembly. */
  async function runRecipe(
    { source, composition, xr }: Recipe,
    request: {
      readonly observed?: { resources: JsonObject };
      readonly desired?: ReturnType<typeof stateWithBucket>;
      readonly context?: JsonObject;
    },
  ): Promise<RunFunctionResponse> {
    const { compose, testSdk: sdk } = await importFromTemplate(
      `${source}\nexport * as testSdk from "@crossplane-org/function-sdk-typescript";`,
      { from: "src" },
    );
    const composite = { resource: parse(xr) as JsonObject };
    const runner = new sdk.FunctionRunner(sdk.fromCompose(compose));
    const response = await runner.RunFunction(
      sdk.RunFunctionRequest.fromJSON({
        ...structuredClone(request),
        input: lastInput(composition)["config"],
        observed: { ...request.observed, composite },
      }),
    );
    const bytes = sdk.RunFunctionResponse.encode(response).finish();
    return fromBinary(RunFunctionResponseSchema, bytes);
  }

  /** Renders a bucket, and then the recipe's step with a module that returns `response`. */
  async function render(
    { composition, xr }: Recipe,
    response: RunFunctionResponse,
  ): Promise<{ code: number; output: string }> {
    const [document] = parseAllDocuments(composition);
    const rendered = document?.toJS() as Composition;
    const { apiVersion, kind, ...rest } = lastInput(composition);
    rendered.spec.pipeline = [{}, rest].map((fields, i) => {
      const module = { type: "Path", path: `${i}.wasm` };
      const input = { apiVersion, kind, ...fields, module } as JsonObject;
      return { step: `${i}`, functionRef: { name: "function-wasm" }, input };
    });
    const bucket = create(RunFunctionResponseSchema, {
      desired: stateWithBucket("eu-west-1"),
    });
    return await run(
      "function-wasm render xr.yaml composition.yaml --module-dir out",
      stringify(rendered),
      xr,
      {
        "out/0.wasm": await moduleWithResponse(bucket),
        "out/1.wasm": await moduleWithResponse(response),
      },
    );
  }
});

function recipeOf(section: string): Recipe {
  const blocks = (language: string, text = section) =>
    Array.from(
      text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gmsu")),
      (match) => match[1] ?? "",
    );
  const [composition = "", spec = "", ...otherYaml] = blocks("yaml");
  return {
    title: section.split("\n", 1).join(""),
    composition,
    xr: blocks("yaml", intro).join("") + spec,
    source: blocks("ts").join(""),
    command: blocks("sh").join(""),
    otherYaml,
    policy: blocks("cedar").join(""),
    message: blocks("text").join("").trim(),
  };
}

function lastInput(composition: string): JsonObject {
  const [document] = parseAllDocuments(composition);
  const { spec } = document?.toJS() as Composition;
  return spec.pipeline.at(-1)?.input ?? {};
}

function stateWithBucket(region: string) {
  const resource = {
    apiVersion: "s3.aws.m.upbound.io/v1beta1",
    kind: "Bucket",
    metadata: { name: "shop-1a2b", labels: { a: "b" } },
    spec: { forProvider: { region } },
  };
  return { resources: { bucket: { resource } } };
}

/** The XRD of the cookbook's XR, with these properties in its spec. */
function definitionWith(properties: unknown): string {
  const spec = { type: "object", properties };
  const schema = { openAPIV3Schema: { type: "object", properties: { spec } } };
  return stringify({
    apiVersion: "apiextensions.crossplane.io/v2",
    kind: "CompositeResourceDefinition",
    metadata: { name: "apps.example.crossplane.io" },
    spec: {
      group: "example.crossplane.io",
      names: { kind: "App", plural: "apps" },
      versions: [{ name: "v1", served: true, referenceable: true, schema }],
    },
  });
}
