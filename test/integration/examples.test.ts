import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFile, mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

import {
  startFunction,
  type ServerProcess,
} from "../../bench/server-process.js";
import { missingTool, type Tool } from "../support/tools.js";

const root = fileURLToPath(new URL("../..", import.meta.url));
const xrFile = join(root, "examples/go/xr.yaml");

/** Every example is built from source, served by the program and rendered by the program. */
describe("integration/examples", () => {
  let dir: string;
  let server: ServerProcess;
  const built = new Map<string, Promise<void>>();

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), "examples-test-"));
    await mkdir(join(dir, "modules"));
    server = await startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, "cache"),
    });
  });

  afterAll(async () => {
    await server.stop();
    await rm(dir, { recursive: true, force: true });
  });

  const greeters: readonly { example: string; abi: number; tool?: Tool }[] = [
    { example: "c", abi: 1, tool: "clang" },
    { example: "typescript", abi: 2 },
  ];
  for (const { example, abi, tool } of greeters) {
    it.skipIf(tool !== undefined && missingTool(tool))(
      `${example} greets like every other example (ABI v${abi})`,
      async () => {
        await build(example);

        const { code, output } = await render(example);

        expect(code, output).toBe(0);
        expect(documents(output)).toEqual(expectedDocuments);
      },
      600_000,
    );
  }

  // The templates of `module init` check this in their own unit tests.
  for (const [example, tool] of [
    ["c", "clang"],
    ["go-raw", "go"],
  ] as const) {
    it.skipIf(missingTool(tool)).each([
      { of: "the XR", own: "team-a", claim: "team-b", want: "team-a" },
      { of: "the claim", claim: "team-b", want: "team-b" },
      { of: "neither", want: "default" },
    ])(
      `${example} composes in $want when $of has a namespace`,
      async ({ own, claim, want }) => {
        await build(example);
        const xr = join(dir, "xr.json");
        await writeFile(
          xr,
          JSON.stringify({
            apiVersion: "example.crossplane.io/v1",
            kind: "Greeting",
            metadata: { name: "world", namespace: own },
            spec: { claimRef: claim && { namespace: claim } },
          }),
        );

        // Unlike `render`, this does not add the XR's namespace.
        const module = join(dir, "modules", `${example}.wasm`);
        const { code, output } = await run(
          process.execPath,
          [join(root, "dist/main.js"), "module", "run", module, "--xr", xr],
          { XDG_CACHE_HOME: join(dir, "user-cache") },
        );

        expect(code, output).toBe(0);
        expect(output).toContain(`\n  namespace: ${want}\n`);
      },
      600_000,
    );
  }

  it.skipIf(missingTool("go")).each(["go-raw", "go"])(
    "%s greets like every other example, from quick code and from its snapshot",
    async (example) => {
      await build(example);
      const quick = await startFunction({
        moduleDir: join(dir, "modules"),
        cacheDir: join(dir, `quick-cache-${example}`),
        flags: ["--fast-first-compile"],
      });
      const greet = async () => {
        const { address: target } = quick;
        const { code, output } = await render(example, { target });
        expect(code, output).toBe(0);
        expect(documents(output)).toEqual(expectedDocuments);
      };
      try {
        await greet();
        expect(await quick.logged("snapshot taken")).not.toHaveProperty(
          "warmUpSkipped",
        );
        await greet();
      } finally {
        await quick.stop();
      }
    },
    900_000,
  );

  it.skipIf(missingTool("go"))(
    "go passes its own tests, without WebAssembly",
    async () => {
      const folder = join(root, "examples/go");
      const { code, output } = await run("go", ["-C", folder, "test", "./..."]);

      expect(code, output).toBe(0);
      expect(output).not.toContain("no test files");
    },
    900_000,
  );

  it("keeps what an earlier step desired, and adds labels to it", async () => {
    await build("typescript");
    await build("wat");

    // The echo must hand on what the greeter desired.
    const { code, output } = await render("typescript", {
      thenStep: "wat",
    });

    expect(code, output).toBe(0);
    expect(documents(output)).toEqual(expectedDocuments);
  }, 600_000);

  it("answers a greeting that is no string with a fatal result", async () => {
    await build("typescript");

    const { code, output } = await render("typescript", {
      greeting: 7,
    });

    expect(code).toBe(1);
    expect(output).toContain('pipeline step "greet" returned a fatal result: ');
    expect(output).toContain("greeting");
  }, 600_000);

  /** Builds `<example>.wasm`, once. */
  async function build(example: string): Promise<void> {
    const building = built.get(example) ?? buildOnce(example);
    built.set(example, building);
    await building;
  }

  async function buildOnce(example: string): Promise<void> {
    const { code, output } = await run("bash", [
      join(root, "examples", example, "build"),
    ]);
    expect(code, output).toBe(0);
    const file = example === "wat" ? "echo-v1.wasm" : "greeter.wasm";
    await copyFile(
      join(root, "examples", example, "out", file),
      join(dir, "modules", `${example}.wasm`),
    );
  }

  async function render(
    example: string,
    options: { greeting?: unknown; thenStep?: string; target?: string } = {},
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
      join(root, "dist/main.js"),
      "render",
      ...[xrFile, composition, "--timeout", "3m"],
      ...["--target", options.target ?? server.address],
    ]);
  }
});

const expectedDocuments = [
  expect.objectContaining({
    apiVersion: "example.crossplane.io/v1",
    kind: "Greeting",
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

function documents(output: string): unknown[] {
  return parseAllDocuments(output).map(
    (document) => document.toJS() as unknown,
  );
}

async function run(
  command: string,
  args: string[],
  env: NodeJS.ProcessEnv = {},
): Promise<{ code: number | null; output: string }> {
  const child = spawn(command, args, {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, ...env },
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (chunk: string) => {
      output += chunk;
    });
  }
  const [code] = (await once(child, "close")) as [number | null];
  return { code, output };
}
