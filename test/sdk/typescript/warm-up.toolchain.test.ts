import { cpSync, readFileSync } from "node:fs";

import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { beforeAll, describe, expect, it } from "vitest";

import { withMemory } from "../../../sdk/typescript/builder/sections.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import { root } from "../../support/committed-files.js";
import { createLogCollector, HOUR_MS, MiB } from "../../support/engine.js";
import { CLI } from "../../support/harness/command.js";
import { project, utf16 } from "../../support/harness/workspace.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { startSharedEngine } from "../engine.js";

/** The config's `does` selects the behavior, so that one build serves all warm-up requests. */
const FUNCTION = `import * as sdk from "@crossplane-org/function-sdk-typescript";
  import * as library from "library";
  // Only its Node.js version has a pool.
  import { nanoid } from "../../node_modules/nanoid/index.js";
  let isPrepared, stored, calls = 0;
  const byName = {};
  const behaviors = {
    async ordinary() {
      if (!isPrepared) console.log("first use");
      isPrepared = true;
      await new Promise((resolve) => setTimeout(resolve, 1));
      return JSON.stringify([Date.now(), library.read()]);
    },
    password: () => nanoid(),
    variable: () => process.env.TIER,
    assignment: () => (process.env.TIER = "dev"),
    libraryVariable: () => library.readOnce(),
    storedTime: () => void (stored ??= Date.now()),
    age() { const now = Date.now(); return now - (stored ??= now); },
    libraryDefault: () => library.keepFirst(),
    defaults: ({ spec }) => Object.assign(byName, spec).size,
    optional({ spec }) {
      if (!spec.region) throw new Error("no region");
      if ((spec.parameters ?? spec).tier) stored = "premium";
      return stored;
    },
    credentials: (_xr, _response, request) => request.credentials.api,
    required: (_xr, _response, request) => (stored ??= request.requiredResources),
    rejection: () => void Promise.reject(new Error("lost")),
    counter: () => ++calls,
    cache: ({ metadata, spec }) => (byName[metadata.name] ??= spec.size),
    http: () => fetch("http://127.0.0.1/").catch(() => ""),
    denial() { try { new Intl.Collator(); } catch {} },
    timer: () => void setInterval(() => {}, 1000),
    memory: () => void new Uint8Array(40 << 20),
    exception() { throw new Error("no region"); },
    fatal: (_, response) => void sdk.fatal(response, "no zone"),
  };
  export async function compose(request, response) {
    const xr = request.observed?.composite.resource;
    sdk.normal(response, String(await behaviors[request.input.does](xr, response, request)));
    return response;
  }`;
const LIBRARY = `let mode;
  export const read = () => process.env.LIBRARY_MODE;
  export const readOnce = () => (mode ??= read() ?? "plain");
  export const keepFirst = (value = read()) => (mode ??= value ?? "plain");`;
/** The last step of the build, for the module without a warm-up. */
const WARM_UP_ONLY = `import { readFileSync } from "node:fs";
  import { applyWarmUp } from "./wasmfn/warm-up/warm-up.js";
  const cold = readFileSync("cold.wasm");
  const { component } = await applyWarmUp(cold, { files: ["src/function.ts"], pages: [] });
  if (!cold.equals(component)) console.log("changed");`;

const XR = {
  apiVersion: "example.org/v1",
  kind: "App",
  metadata: { name: "shop" },
  spec: { size: 3 },
};
const requestFor = (does: string) => ({
  input: { does },
  observed: { composite: { resource: XR } },
});

describe("the warm-up of a TypeScript module", () => {
  let fn: ReturnType<typeof project>;
  let buildOutput = "";
  let engine;
  let lease;

  beforeAll(async () => {
    fn = project({}, SHARED_CACHE);
    await fn.run(`${CLI} module init fn --lang typescript`);
    await linkInstalled(`${fn.dir}/fn`);
    cpSync(`${root}/node_modules/nanoid`, `${fn.dir}/node_modules/nanoid`, {
      recursive: true,
    });
    fn.write({
      "node_modules/nanoid/package.json": { type: "module" },
      "node_modules/library/index.js": LIBRARY,
      "fn/src/function.ts": FUNCTION,
      "fn/wasmfn.yaml": "abi: 2\nname: fn\n",
      "fn/warm-up-only.mjs": WARM_UP_ONLY,
      "fn/xr.yaml": XR,
    });
    buildOutput = await fn.run(`cd fn && ./build && cp out/fn.wasm cold.wasm &&
      ${CLI} module run out/fn.wasm --xr xr.yaml --config '{does: ordinary}' --save-request warmup.json &&
      ./build && cp out/fn.wasm warm.wasm`);
    engine = await startSharedEngine();
    lease = await engine.load(readFileSync(`${fn.dir}/fn/warm.wasm`));
    return async () => {
      lease.release();
      await engine.close();
    };
  });

  async function call(does: string, options = {}): Promise<string> {
    const request = fromJson(RunFunctionRequestSchema, {
      input: { config: { does } },
    });
    const response = await engine.run(lease, {
      request: toBinary(RunFunctionRequestSchema, request),
      memoryBytes: 128 * MiB,
      timeoutMs: HOUR_MS,
      ...options,
    });
    return fromBinary(RunFunctionResponseSchema, response).results[0].message;
  }

  function warmUpWith(content: unknown, exitCode = 0): Promise<string> {
    fn.write({ "fn/warmup.json": content });
    return fn.run("cd fn && node warm-up-only.mjs", exitCode);
  }

  it("does the work of the first use during the build, with a saved request", async () => {
    const { lines, logger } = createLogCollector();

    await call("ordinary", { logger });

    expect(buildOutput).toMatch(/first use[^]*warmed up with warmup\.json/u);
    expect(JSON.stringify(lines)).not.toMatch(/first use|wasmfn\.event/u);
  });

  it("freezes neither the time, variables nor random values", async () => {
    const stepEnv = ["LIBRARY_MODE", "TIER"].map((name) => ({
      name,
      value: "prod",
    }));
    const before = Date.now();

    const [time, mode] = JSON.parse(await call("ordinary", { stepEnv }));

    expect(time).toBeGreaterThanOrEqual(before);
    expect([mode, await call("variable", { stepEnv })]).toEqual([
      "prod",
      "prod",
    ]);
    expect(await call("password")).not.toBe(await call("password"));
  });

  it("still detects denials and unhandled rejections", async () => {
    const denials = [];

    await call("denial", { onDenials: (found) => denials.push(...found) });

    expect(denials).toMatchObject([{ feature: "apis" }]);
    await expect(call("rejection")).rejects.toThrow("rejection: lost");
  });

  it("gives the same module in another directory, also from a UTF-16 file with only the config", async () => {
    const saved = JSON.parse(await fn.run("cat fn/warmup.json"));
    const request = {
      ...saved,
      input: saved.input.config,
      required_resources: {},
    };
    fn.write({ "fn/warmup.json": utf16(JSON.stringify(request, null, 2)) });

    await fn.run("cp -a fn other && TZ=Asia/Tokyo other/build");

    expect(await fn.run("cmp fn/warm.wasm other/out/fn.wasm")).toBe("");
  });

  it.each([
    ["password", "uses random values"],
    ["variable", "uses process.env.TIER (src/function.ts:15)"],
    ["assignment", "uses process.env.TIER"],
    ["libraryVariable", "reads process.env.LIBRARY_MODE only in its first"],
    ["libraryDefault", "a step that sets LIBRARY_MODE"],
    ["defaults", "without observed.composite.resource.spec.size"],
    ["credentials", "reads the request's credentials"],
    ["required", "reads request.requiredResources only in its first call"],
    ["storedTime", "reads the clock only in its first call"],
    ["age", "responds differently to the same request"],
    ["counter", "responds differently to the same request"],
    ["cache", "another observed.composite.resource.spec.size"],
    ["http", "uses HTTP"],
    ["denial", "a module has no Intl"],
    ["timer", "leaves a timer running"],
    ["memory", "more memory"],
    ["exception", "fails: no region"],
    ["fatal", "fatal result: no zone"],
  ])("is discarded for the behavior %s", async (does, reason) => {
    const output = await warmUpWith(requestFor(does));

    expect(output).toMatch(/^warning: warmup\.json: discarded .*\n$/u);
    expect(output).toContain(reason);
  });

  const many = Object.fromEntries(
    Array.from({ length: 30 }, (_, index) => [`field${index}`, "a"]),
  );
  const tier = { name: "premium", replicas: 2 };

  it.each([
    ["spec.tier", { crossplane: many, region: "eu", tier: "premium" }],
    ["spec.tier", { ...many, region: "eu", tier }],
    [
      "spec.parameters.tier",
      { resourceRefs: [many], region: "eu", tier, parameters: { tier } },
    ],
  ])("is discarded if an exported XR's %s stays", async (field, spec) => {
    const output = await warmUpWith({
      input: { does: "optional" },
      observed: { composite: { resource: { ...XR, spec } } },
    });

    expect(output).toContain(`without observed.composite.resource.${field}\n`);
  });

  it("names the problem of an unusable or ignored file", async () => {
    expect(await warmUpWith("{\n// a", 1)).toContain("invalid JSON in line 2");
    expect(await warmUpWith({ a: "a".repeat(MiB) }, 1)).toMatch(
      /1 MiB, got \d+ bytes/u,
    );
    expect(await warmUpWith(XR)).toContain('has no field "apiVersion"');
    expect(await warmUpWith({ credentials: { api: {} } })).toContain(
      "it has credentials",
    );
    fn.write({ ".gitignore": "warmup.json" });
    expect(await warmUpWith(requestFor("ordinary"))).toMatch(
      /discarded .* ignored by/u,
    );
  });
});

describe("withMemory", () => {
  /** It exports its memory as `m`, and has empty data count and data sections. */
  const EMPTY = Buffer.from(
    "0061736d010000000503010000070501016d02000c01000b0100",
    "hex",
  );
  const stripe = fc.tuple(
    fc.nat(MiB),
    fc.nat(20_000),
    fc.integer({ min: 1, max: 70 }),
  );

  it("gives a module that starts with exactly that memory", async () => {
    await fc.assert(
      fc.property(fc.array(stripe, { maxLength: 4 }), (stripes) => {
        const memory = Buffer.alloc(MiB);
        for (const [start, count, step] of stripes)
          for (let index = 0; index < count; index++)
            memory[start + index * step] = step;

        const module = new WebAssembly.Module(withMemory(EMPTY, memory));

        const { buffer } = new WebAssembly.Instance(module).exports.m;
        expect(memory.equals(Buffer.from(buffer))).toBe(true);
      }),
    );
  });
});
