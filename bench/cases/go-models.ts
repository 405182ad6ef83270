import { execFile } from "node:child_process";
import { cp, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

import { fromBinary, toJsonString } from "@bufbuild/protobuf";

import { RunFunctionRequestSchema } from "../../src/gen/run_function_pb.js";
import { startFunction } from "../../test/support/harness/server.js";
import type { Case } from "../bench.js";
import { cpuPerCall, withSides } from "../cpu-per-call.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest } from "../request.js";
import { formatUs, ratioRow, type Row } from "../table.js";
import { startNative, templateDir } from "../templates.js";

const ROOT = join(import.meta.dirname, "../..");
const BUILT_IN = { modulePath: "go-models.wasm" };
const WITH_REQUEST = { modulePath: "go-models-warm.wasm" };
const RESOURCE_COUNTS = [0, 10];
const WARM_UP_RESOURCES = 1;
/** About the size of a provider's kind, such as a bucket or a database. */
const NESTED_TYPES = 30;
const FIELDS_PER_TYPE = 8;

/** The CPU of a small Go function with generated models, with and without a warm-up request. */
export const goModels: Case = {
  name: "go-models",
  async run({ moduleDir, quick, workDir }) {
    const dir = join(workDir, "go-models/greeter");
    await buildBoth(dir, moduleDir);
    return await withSides(async (sideOf) => {
      const native = sideOf(await startNative("go", dir), {
        ...BUILT_IN,
        isNative: true,
      });
      const cacheDir = join(workDir, "go-models/cache");
      const server = await startFunction({ moduleDir, cacheDir });
      const wasm = sideOf(server, BUILT_IN);
      const sides = [BUILT_IN, WITH_REQUEST].map((step) => ({
        ...wasm,
        step,
      }));
      for (const [index, { client, step }] of sides.entries())
        while (server.count("snapshot taken") <= index) {
          if (server.count("no snapshot: every run initializes the module") > 0)
            throw new Error("expected a snapshot for each step");
          await client.call(runFunctionRequest(step));
          await delay(1_000);
        }
      const rows: Row[] = [];
      for (const count of RESOURCE_COUNTS) {
        const cpu = await cpuPerCall([...sides, native], count, quick);
        rows.push(...rowsOf(count, cpu));
      }
      return rows;
    });
  },
};

async function buildBoth(dir: string, moduleDir: string): Promise<void> {
  async function build({ modulePath }: typeof BUILT_IN): Promise<void> {
    await promisify(execFile)(join(ROOT, "dist/main.js"), [
      "module",
      "build",
      dir,
    ]);
    await cp(join(dir, "out/greeter.wasm"), join(moduleDir, modulePath));
  }
  const warmUpFile = join(dir, "warmup.json");
  await cp(templateDir("go"), dir, { recursive: true });
  await cp(join(ROOT, "bench/guests/go-models"), dir, { recursive: true });
  await writeFile(join(dir, "models.go"), models());
  await rm(warmUpFile);
  await build(BUILT_IN);

  const bytes = runFunctionRequest({
    ...BUILT_IN,
    ...realisticStates(WARM_UP_RESOURCES),
  });
  const request = fromBinary(RunFunctionRequestSchema, bytes);
  await writeFile(warmUpFile, toJsonString(RunFunctionRequestSchema, request));
  await build(WITH_REQUEST);
}

/** Types in the style of Crossplane's model generator, in which every field is an optional pointer. */
function models(): string {
  const numbered = (prefix: string, length: number): string[] =>
    Array.from({ length }, (_, index) => `${prefix}${index}`);
  const field = (name: string, type = "string"): string =>
    `\t${name} *${type} \`json:"${name.toLowerCase()},omitempty"\`\n`;
  const struct = (name: string, fields: readonly string[]): string =>
    `type ${name} struct {\n${fields.join("")}}\n`;
  const scalars = numbered("Setting", FIELDS_PER_TYPE).map((name) =>
    field(name),
  );
  const nested = numbered("Block", NESTED_TYPES);
  const common = [field("Kind"), field("Metadata", "Metadata")];
  return [
    "package main\n",
    struct("Metadata", [field("Name"), ...scalars]),
    struct("Spec", [field("Region"), ...scalars]),
    struct("XR", [...common, field("Spec", "Spec")]),
    struct("Account", [...common, ...nested.map((name) => field(name, name))]),
    ...nested.map((name) => struct(name, scalars)),
  ].join("\n");
}

function rowsOf(
  count: number,
  [builtIn = NaN, withRequest = NaN, native = NaN]: readonly number[],
): Row[] {
  const row = (
    warmUp: string,
    values: [number, number],
    baseline: string,
    limit?: number,
  ): Row =>
    ratioRow(
      `Go with models, ${count} resources, ${warmUp}: CPU per call`,
      values,
      formatUs,
      baseline,
      limit,
    );
  return [
    row("built-in warm-up", [builtIn, withRequest], "warmup.json", 1.3),
    row("built-in warm-up", [builtIn, native], "native"),
    row("warmup.json", [withRequest, native], "native"),
  ];
}
