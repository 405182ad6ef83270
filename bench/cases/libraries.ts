import { deepStrictEqual } from "node:assert/strict";
import { execFile } from "node:child_process";
import { appendFile, copyFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { fromBinary, type JsonValue, toJson } from "@bufbuild/protobuf";

import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import { startFunction } from "../../test/support/harness/server.js";
import type { Bench, Case } from "../bench.js";
import {
  cpuPerCall,
  type Side,
  withSides,
  type Workload,
} from "../cpu-per-call.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest, smallState } from "../request.js";
import { fatalIn } from "../response.js";
import { formatUs, ratioRow, type Row } from "../table.js";
import { createProject, startNative } from "../templates.js";

interface Language {
  readonly name: string;
  /** The largest acceptable ratios of the warmed-up module's CPU, without composed resources. */
  readonly limits?: { readonly toPlain: number; readonly toNative: number };
  addLibraries(dir: string): Promise<void>;
  addWarmUp(dir: string): Promise<void>;
}

const COUNTS = [0, 10];
/** Node.js needs about twice the CPU until it has optimized a server's code. */
const JIT_CALLS = 3_000;

const WARM_UP_XR = {
  apiVersion: "example.org/v1",
  kind: "XGreeting",
  metadata: { name: "sample", namespace: "default" },
  spec: { size: "small", replicas: 2, ha: true, cidrs: ["192.0.2.0/24"] },
};
/** Its values differ from the warm-up's, so that no library can return a cached result. */
const MEASURED_XR = smallState({
  size: "large",
  replicas: 3,
  ha: true,
  cidrs: ["10.1.0.0/16", "10.2.0.0/16"],
});

const LANGUAGES: readonly Language[] = [
  {
    name: "typescript",
    limits: { toPlain: 0.5, toNative: 10 },
    async addLibraries(dir) {
      const packages = ["handlebars@4.7.10", "yaml@2.9.1", "zod@4.7.3"];
      const install = ["install", "--save-exact", "--no-audit", ...packages];
      await promisify(execFile)("npm", install, { cwd: dir });
    },
    async addWarmUp(dir) {
      const request = { observed: { composite: { resource: WARM_UP_XR } } };
      await writeFile(join(dir, "warmup.json"), JSON.stringify(request));
    },
  },
  {
    name: "python",
    async addLibraries(dir) {
      // The template pins pydantic.
      const packages = "jinja2==3.1.6\nmarkupsafe==3.0.3\npyyaml==6.0.3\n";
      await appendFile(join(dir, "requirements.txt"), packages);
    },
    async addWarmUp(dir) {
      const { metadata, spec } = WARM_UP_XR;
      const recipe = `
import json

for _ in range(3):
    fn.values("${metadata.name}", json.loads('${JSON.stringify(spec)}'))
`;
      await appendFile(join(dir, "module.py"), recipe);
    },
  },
];

/**
 * The CPU of a function that validates its XR, renders a template and parses the YAML: served natively,
 * as a module, and as a module with a warm-up.
 */
export const libraries: readonly Case[] = LANGUAGES.map((language) => ({
  name: `libraries:${language.name}`,
  run: (bench) => measure(bench, language),
}));

async function measure(bench: Bench, language: Language): Promise<Row[]> {
  const { guests, moduleDir, quick, workDir } = bench;
  const name = `${language.name}-libraries`;
  const dir = join(workDir, name, "greeter");
  const plain = { modulePath: `${name}.wasm` };
  const warmed = { modulePath: `${name}-warm.wasm` };

  bench.progress(`  building ${name}`);
  await createProject(dir, language.name, name);
  await language.addLibraries(dir);
  await build(dir, join(moduleDir, plain.modulePath));
  await language.addWarmUp(dir);
  await build(dir, join(moduleDir, warmed.modulePath));

  bench.progress(`  measuring ${name}`);
  return await withSides(async (sideOf) => {
    const native = sideOf(await startNative(language.name, dir), {
      ...plain,
      isNative: true,
    });
    const cacheDir = join(workDir, name, "cache");
    const wasm = sideOf(await startFunction({ moduleDir, cacheDir }), plain);
    await warmJit(native);
    await warmJit({ ...wasm, step: { modulePath: guests.echoComponent.path } });

    const sides = [wasm, { ...wasm, step: warmed }, native];
    const rows: Row[] = [];
    for (const count of COUNTS) {
      const workload = await workloadOf(native, count);
      const cpuUs = await cpuPerCall(sides, count, quick, workload);
      rows.push(...rowsOf(language, count, cpuUs));
    }
    return rows;
  });
}

async function build(dir: string, destination: string): Promise<void> {
  const { stderr } = await promisify(execFile)(join(dir, "build"));
  if (stderr.includes("discard"))
    throw new Error(`expected the build to keep its warm-up: ${stderr}`);
  await copyFile(join(dir, "out/greeter.wasm"), destination);
}

async function warmJit({ client, step }: Side): Promise<void> {
  const request = runFunctionRequest({ ...step, observed: MEASURED_XR });
  for (let call = 0; call < JIT_CALLS; call++) await client.call(request);
}

/** Every side must return the native server's response. */
async function workloadOf(native: Side, count: number): Promise<Workload> {
  const states = realisticStates(count, undefined, MEASURED_XR);
  const request = runFunctionRequest({ ...native.step, ...states });
  const expected = successfulResponse(await native.client.call(request));
  return {
    states,
    check(response) {
      deepStrictEqual(successfulResponse(response), expected);
    },
  };
}

function successfulResponse(bytes: Uint8Array): JsonValue {
  const fatal = fatalIn(bytes);
  if (fatal !== null) throw new Error(`the function failed: ${fatal}`);
  const response = fromBinary(RunFunctionResponseSchema, bytes);
  return toJson(RunFunctionResponseSchema, response);
}

function rowsOf(
  language: Language,
  count: number,
  [plain = NaN, warmed = NaN, native = NaN]: readonly number[],
): Row[] {
  const limits = count === 0 ? language.limits : undefined;
  const subject = `${language.name} with libraries, ${count} resources`;
  const ofPlain = `${subject}, no warm-up: CPU per call`;
  const ofWarmed = `${subject}, warmed up: CPU per call`;
  return [
    ratioRow(ofPlain, [plain, native], formatUs, "native"),
    ratioRow(ofWarmed, [warmed, native], formatUs, "native", limits?.toNative),
    ratioRow(
      ofWarmed,
      [warmed, plain],
      formatUs,
      "no warm-up",
      limits?.toPlain,
    ),
  ];
}
