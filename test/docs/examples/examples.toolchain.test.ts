import { cp, mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  startFunction,
  type ServerProcess,
} from "../../support/harness/server.js";
import { root } from "../../support/committed-files.js";
import {
  buildExample,
  documents,
  expectedDocuments,
  expectGreeting,
  renderExample,
  type RenderOptions,
  run,
} from "../../support/examples.js";
import { missingTool, type Tool } from "../../support/tools.js";
import { writeTemplate } from "../../support/templates.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { tempDir } from "../../support/harness/workspace.js";
import { PROGRAM } from "../../support/harness/command.js";

/** Builds each example from source, and runs it with the built program's `serve` and `render`. */
describe("docs/examples", () => {
  let dir: string;
  let server: ServerProcess;

  beforeAll(async () => {
    dir = tempDir();
    await mkdir(join(dir, "modules"));
    server = await startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, "cache"),
    });
  });

  afterAll(async () => {
    await server.stop();
  });

  const greeters: readonly { example: string; abi: number; tool?: Tool }[] = [
    { example: "c", abi: 1, tool: "clang" },
    { example: "typescript", abi: 2 },
  ];
  for (const { example, abi, tool } of greeters) {
    it.skipIf(tool !== undefined && missingTool(tool))(
      `${example} returns the expected greeting (ABI v${abi})`,
      async () => {
        await build(example);

        await expectGreeting(example, dir, server.address);
      },
      600_000,
    );
  }

  // The `module init` templates test namespace selection in their own unit tests.
  for (const [example, tool] of [
    ["c", "clang"],
    ["go-raw", "go"],
  ] as const) {
    it.skipIf(missingTool(tool)).each([
      { of: "the XR", own: "team-a", claim: "team-b", want: "team-a" },
      { of: "the claim", claim: "team-b", want: "team-b" },
      { of: "the claim's label", label: "team-c", want: "team-c" },
      { of: "neither the XR nor the claim", want: "default" },
    ])(
      `${example} composes in the namespace $want when $of has a namespace`,
      async ({ own, label, claim, want }) => {
        await build(example);
        const xr = join(dir, "xr.json");
        await writeFile(
          xr,
          JSON.stringify({
            apiVersion: "example.crossplane.io/v1",
            kind: "Greeting",
            metadata: {
              name: "world",
              namespace: own,
              labels: label && { "crossplane.io/claim-namespace": label },
            },
            spec: { claimRef: claim && { namespace: claim } },
          }),
        );

        // Unlike `render`, this does not add the XR's namespace.
        const module = join(dir, "modules", `${example}.wasm`);
        const { code, output } = await run(
          process.execPath,
          [PROGRAM, "module", "run", module, "--xr", xr],
          SHARED_CACHE,
        );

        expect(code, output).toBe(0);
        expect(output).toContain(`\n  namespace: ${want}\n`);
      },
      600_000,
    );
  }

  it.skipIf(missingTool("go"))(
    "the Go template and its adapter pass their tests without WebAssembly",
    async () => {
      const folder = join(dir, "go");
      await writeTemplate("go", folder);
      await cp(join(root, "sdk/go/test"), join(folder, "wasmfn"), {
        recursive: true,
      });

      const { code, output } = await run("go", ["-C", folder, "test", "./..."]);

      expect(code, output).toBe(0);
      expect(output).not.toContain("no test files");
    },
    900_000,
  );

  it("passes the greeter's desired state through a later step", async () => {
    await build("typescript");
    await build("wat");

    // The echo module must return the greeter's desired state.
    const { code, output } = await render("typescript", {
      thenStep: "wat",
    });

    expect(code, output).toBe(0);
    expect(documents(output)).toEqual(expectedDocuments);
  }, 600_000);

  it("returns a fatal result for a greeting that is not a string", async () => {
    await build("typescript");

    const { code, output } = await render("typescript", {
      greeting: 7,
    });

    expect(code).toBe(1);
    expect(output).toContain('pipeline step "greet" returned a fatal result: ');
    expect(output).toContain("greeting");
  }, 600_000);

  const build = (example: string) => buildExample(example, dir);
  const render = (example: string, options: RenderOptions = {}) =>
    renderExample(example, dir, server.address, options);
});
