/** Builds the examples from source, and renders them with the built program. */
import { existsSync } from "node:fs";
import { copyFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { expect } from "vitest";
import { parseAllDocuments } from "yaml";

import { root } from "./committed-files.js";
import { builtOnce } from "./built-once.js";
import { PROGRAM, runCommand } from "./harness/command.js";

const xrFile = join(root, "examples/go/xr.yaml");

/** Builds an example once per run, and copies it into `<dir>/modules`. */
export async function buildExample(
  example: string,
  dir: string,
): Promise<void> {
  const module = await builtOnce(`examples/${example}`, (file) =>
    build(example, file),
  );
  await writeFile(join(dir, "modules", `${example}.wasm`), module);
}

async function build(example: string, to: string): Promise<void> {
  const folder = join(root, "examples", example);
  const script = join(folder, "build");
  const { code, output } = existsSync(script)
    ? await run("bash", [script])
    : await run(PROGRAM, ["module", "build", folder]);
  expect(code, output).toBe(0);
  const file = example === "wat" ? "echo-v1.wasm" : "greeter.wasm";
  await copyFile(join(folder, "out", file), to);
}

export interface RenderOptions {
  readonly greeting?: unknown;
  readonly thenStep?: string;
  /** A file with the observed composed resources. */
  readonly observed?: string;
}

/** Renders a built example with the server at `target`. */
export async function renderExample(
  example: string,
  dir: string,
  target: string,
  options: RenderOptions = {},
): Promise<{ code: number | null; output: string }> {
  const step = (name: string, module: string) => ({
    step: name,
    functionRef: { name: "function-wasm" },
    input: {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: { type: "Path", path: `${module}.wasm` },
      config: {
        greeting: options.greeting ?? "hello",
        labels: { team: "platform" },
      },
    },
  });
  const composition = join(dir, "composition.json");
  await writeFile(
    composition,
    JSON.stringify({
      apiVersion: "apiextensions.crossplane.io/v1",
      kind: "Composition",
      metadata: { name: "greeting" },
      spec: {
        compositeTypeRef: {
          apiVersion: "example.crossplane.io/v1",
          kind: "Greeting",
        },
        mode: "Pipeline",
        pipeline: [
          step("greet", example),
          ...(options.thenStep === undefined
            ? []
            : [step("echo", options.thenStep)]),
        ],
      },
    }),
  );
  return await run(process.execPath, [
    PROGRAM,
    "render",
    xrFile,
    composition,
    "--timeout",
    "3m",
    "--target",
    target,
    ...(options.observed === undefined
      ? []
      : ["--observed-resources", options.observed]),
  ]);
}

/** Renders a greeter twice, and checks that its XR is ready only once the ConfigMap is observed. */
export async function expectGreeting(
  example: string,
  dir: string,
  target: string,
): Promise<void> {
  const first = await renderExample(example, dir, target);
  expect(first.code, first.output).toBe(0);
  const rendered = documents(first.output);
  expect(rendered).toEqual(expectedDocuments);

  const observed = join(dir, "observed.json");
  await writeFile(observed, JSON.stringify(rendered[1]));
  const second = await renderExample(example, dir, target, { observed });
  expect(second.code, second.output).toBe(0);
  expect(documents(second.output)[0]).toHaveProperty(
    "status",
    readyCondition("True"),
  );
}

/** The XR's readiness condition. */
function readyCondition(status: "False" | "True"): unknown {
  return expect.objectContaining({
    conditions: expect.arrayContaining([
      expect.objectContaining({ type: "Ready", status }),
    ]) as unknown,
  });
}

/** The output of the first reconcile, in which the ConfigMap does not exist yet. */
export const expectedDocuments = [
  expect.objectContaining({
    apiVersion: "example.crossplane.io/v1",
    kind: "Greeting",
    status: readyCondition("False"),
  }) as unknown,
  {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: expect.objectContaining({
      labels: {
        "app.kubernetes.io/managed-by": "function-wasm",
        "crossplane.io/composite": "world",
        team: "platform",
      },
    }) as unknown,
    data: { greeting: "hello, world" },
  },
];

export function documents(output: string): unknown[] {
  return parseAllDocuments(output).map(
    (document) => document.toJS() as unknown,
  );
}

export async function run(
  command: string,
  args: string[],
  env: NodeJS.ProcessEnv = {},
): Promise<{ code: number | null; output: string }> {
  const { code, stdout, stderr } = await runCommand([command, ...args], {
    env: { ...process.env, ...env },
  });
  return { code, output: stdout + stderr };
}
