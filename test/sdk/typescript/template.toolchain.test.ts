import {
  mkdir,
  readdir,
  readFile,
  rm,
  symlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { parseAllDocuments } from "yaml";

import { generatedName as crossplaneName } from "../../../src/function/index.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import {
  importFromTemplate,
  linkInstalled,
} from "../../support/typescript-example.js";
import { writeTemplate } from "../../support/templates.js";
import { missingTool } from "../../support/tools.js";
import {
  PROGRAM,
  runCommand,
  type CommandResult,
} from "../../support/harness/command.js";
import { tempDir } from "../../support/harness/workspace.js";

const NAME = "team-labels";
const BUILT_IN_MODULES =
  "assert assert/strict buffer crypto events fs fs/promises path process timers/promises url util util/types".split(
    " ",
  );

/** Installing and building takes half a minute on an idle machine. */
const TIMEOUT_MS = 600_000;

/** The template as `module init` writes it, with another name and location. */
describe("sdk/typescript/template", { timeout: TIMEOUT_MS }, () => {
  let dir: string;
  let folder: string;
  let built: CommandResult;

  beforeAll(async () => {
    dir = tempDir();
    folder = join(dir, NAME);
    await copyAs(NAME, folder);
    built = await run("./build");
  }, TIMEOUT_MS);

  /** Runs a program in the folder. */
  async function run(
    command: string,
    ...args: string[]
  ): Promise<CommandResult> {
    return await execute(command, args, {
      cwd: folder,
      env: { ...process.env, ...SHARED_CACHE },
    });
  }

  /** Writes files, given as lines, that exist until the end of the test. */
  async function addFiles(files: Record<string, string[]>): Promise<void> {
    for (const [name, lines] of Object.entries(files)) {
      const file = join(folder, name);
      await mkdir(dirname(file), { recursive: true });
      await writeFile(file, lines.join("\n"));
      onTestFinished(() => rm(file));
    }
  }

  it("records its adapter's version", async () => {
    const args = [PROGRAM, "module", "inspect", `out/${NAME}.wasm`];

    const { stdout } = await run(process.execPath, ...args);

    expect(stdout).toMatch(/^adapter: typescript \d+$/mu);
  });

  it("builds the module, with its manifest beside it", async () => {
    expect(built).toMatchObject({ code: 0, stderr: "" });

    expect(await readdir(join(folder, "out"))).toEqual(
      expect.arrayContaining([`${NAME}.wasm`, "wasmfn.yaml"]),
    );
  });

  it("builds the same module with the CLI in another directory, despite broken links", async () => {
    const copy = join(dir, "other user/ü");
    await copyAs(NAME, copy);
    for (const file of ["build", "wasmfn"])
      await rm(join(copy, file), { recursive: true });
    await linkInstalled(copy, ["wasmfn"]);
    await symlink("missing", join(copy, "src/dangling.ts"));
    await symlink(".", join(copy, "src/loop"));

    const args = ["module", "build", copy, "--output-dir", `${copy}-out`];
    expect(await run(PROGRAM, ...args)).toMatchObject({ code: 0 });

    expect(
      await run("cmp", `out/${NAME}.wasm`, `${copy}-out/${NAME}.wasm`),
    ).toMatchObject({ code: 0 });
  });

  it.skipIf(missingTool("unshare"))(
    "builds the same module for a user without a password file entry",
    async () => {
      const out = join(dir, "numeric-user");

      const result = await run(
        "unshare",
        "--map-user=54321",
        "--map-group=54321",
        PROGRAM,
        "module",
        "build",
        "--output-dir",
        out,
      );

      expect(result).toMatchObject({ code: 0 });
      expect(
        await run("cmp", `out/${NAME}.wasm`, `${out}/${NAME}.wasm`),
      ).toMatchObject({ code: 0 });
    },
  );

  it("passes its unit tests and type check without WebAssembly", async () => {
    const [tests, types] = await Promise.all([
      run("npm", "test"),
      run("npm", "run", "check"),
    ]);

    expect(tests).toMatchObject({ code: 0 });
    expect(tests.stdout).toMatch(/pass 6\b/);
    expect(types).toMatchObject({ code: 0 });
  });

  it("runs with module run", async () => {
    const args = ["module", "run", `out/${NAME}.wasm`, "--xr", "xr.yaml"];
    const greeted = await run(PROGRAM, ...args, "--config", "{greeting: hi}");
    const refused = await run(
      PROGRAM,
      ...args,
      "--no-manifest",
      "--config",
      "{labels: {team: 7}}",
    );

    expect(greeted).toMatchObject({ code: 0 });
    expect(greeted.stderr).toContain("info: greeted composite=world");
    expect(greeted.stdout).toContain("greeting: hi, world");
    expect(refused).toMatchObject({ code: 1 });
    expect(refused.stderr).toContain(
      "config.labels.team: expected a string, got number",
    );
  });

  it("gives the module's response with module run --native", async () => {
    const flags = ["--xr", "xr.yaml", "--config", "{greeting: hi}"];
    const moduleRun = (...args: string[]) =>
      run(PROGRAM, "module", "run", ...args, ...flags);

    const native = await moduleRun("--native", "node wasmfn/serve.js");
    const module = await moduleRun(`out/${NAME}.wasm`);

    expect(native).toMatchObject({ code: 0, stdout: module.stdout });
  });

  it.each(["", "async "])(
    "prints the source line of an exception in a native %sfunction",
    async (modifier) => {
      await addFiles({
        "throws.ts": [
          'import { serve } from "@crossplane-org/function-sdk-typescript";',
          "type Unused = string;",
          `serve(${modifier}(): never => {`,
          '  throw new Error("no such bucket");',
          "});",
        ],
      });

      const { code, stderr } = await run(
        PROGRAM,
        "module",
        "run",
        "--native",
        "node wasmfn/serve.js throws.ts",
      );

      expect(code).toBe(1);
      expect(stderr).toMatch(/Error: no such bucket\n +at .*throws\.ts:4:/u);
    },
  );

  it("warns about each variable that the project reads at startup, and not about those of libraries", async () => {
    await addFiles({
      "vendor/node_modules/settings/index.cjs": [
        '"use strict";',
        "const debug = process.env.DEBUG;",
        "exports.get = (name) => process.env.SETTINGS_TRACE ?? process.env[name] ?? debug;",
      ],
      "shared/index.js": ["export const zone = process.env.ZONE;"],
      "startup.mjs": [
        'import { get } from "./vendor/node_modules/settings/index.cjs";',
        'import { zone } from "./shared/index.js";',
        'import { component } from "./wasmfn/component.js";',
        "const { TEAM } = process.env;",
        'const isDebug = "VERBOSE" in process.env || get("REGION");',
        "const copy = { ...process.env };",
        "export const run = component(() => [TEAM, isDebug, zone, copy, process.env.LATE, 'DEBUG']);",
      ],
      "server.ts": [
        'import { serve } from "@crossplane-org/function-sdk-typescript";',
        'import { owner } from "./server-config.ts";',
        "const { LATE, TLS_SERVER_CERTS_DIR, WORKSPACE: workspace } = process.env;",
        "serve(() => [LATE, TLS_SERVER_CERTS_DIR, workspace, owner]);",
      ],
      "server-config.ts": [
        "// process.env.COMMENT",
        'export const owner = process.env["OWNER"];',
      ],
    });

    const { code, stderr } = await execute(
      "node",
      ["wasmfn/build.js", "startup.mjs", "out/startup.wasm"],
      { cwd: folder, env: { ...process.env, TEAM: "hunter2" } },
    );

    expect(code, stderr).toBe(0);
    expect(stderr.trim().split("\n")).toEqual(
      [
        "server-config.ts:2: the gRPC server reads OWNER,",
        "server.ts:3: the gRPC server reads WORKSPACE,",
        "shared/index.js:1: top-level code reads process.env.ZONE ",
        "startup.mjs:4: top-level code reads process.env.TEAM ",
        "startup.mjs:5: top-level code reads process.env.VERBOSE ",
        "startup.mjs:5: top-level code reads process.env.REGION ",
        "startup.mjs:6: top-level code reads all of process.env ",
      ].map((text) => expect.stringContaining(`warning: ${text}`)),
    );
    const module = await readFile(join(folder, "out/startup.wasm"));
    expect(module.includes("hunter2")).toBe(false);
  });

  it("rebuilds from its cache with the edited code, and without a note for any built-in module", async () => {
    const source = await readFile(join(folder, "module.mjs"), "utf8");
    const imports = BUILT_IN_MODULES.map(
      (name, index) =>
        `import * as builtIn${index} from "node:${name}"; globalThis.builtIn${index} = builtIn${index};`,
    );
    await writeFile(
      join(folder, "edited.mjs"),
      `${imports.join("")} globalThis.keptInBundle = compose;` +
        source.replace("(compose)", '(() => { throw new Error("edited"); })'),
    );
    const build = ["wasmfn/build.js", "edited.mjs", "out/edited.wasm"];

    expect(await run("node", ...build)).toMatchObject({ code: 0, stderr: "" });

    const { stderr } = await run(PROGRAM, "module", "run", "out/edited.wasm");
    expect(stderr).toContain("run returned an error: edited");
  });

  it("renders with its Composition", async () => {
    const { code, stdout } = await run(
      PROGRAM,
      "render",
      "xr.yaml",
      "composition.yaml",
      "--module-dir",
      "out",
      "--xrd",
      "xrd.yaml",
    );

    expect(code).toBe(0);
    expect(parseAllDocuments(stdout).at(-1)?.toJS()).toMatchObject({
      kind: "ConfigMap",
      metadata: { labels: { team: "platform" } },
      data: { greeting: "hello, world" },
    });
  });

  it.each([
    { name: "without Node", programs: {} },
    { name: "with an old Node", programs: { node: "exit 1", npm: "exit 0" } },
  ])(
    "the build script exits with 69 and a one-line error $name",
    async ({ name, programs }) => {
      const bin = join(dir, name);
      await mkdir(bin);
      for (const [file, script] of Object.entries({
        ...programs,
        dirname: "echo .",
      }))
        await writeFile(join(bin, file), `#!/bin/sh\n${script}\n`, {
          mode: 0o755,
        });

      const { code, stderr } = await execute("/bin/bash", ["build"], {
        cwd: folder,
        env: { PATH: bin },
      });

      expect(code).toBe(69);
      expect(stderr).toMatch(/^[^\n]*Node 26[^\n]*\n$/);
    },
  );
});

describe("sdk/typescript/template", () => {
  const request = {
    observed: { composite: { resource: { spec: { replicas: "three" } } } },
    input: { zones: ["a", "b"], network: { mtu: 1500 }, size: null },
  };
  let childName, generatedName, getComposite, getConfig;

  beforeAll(async () => {
    ({ childName, generatedName, getComposite, getConfig } =
      await importFromTemplate('export * from "./src/helpers.ts";'));
  });

  it.each([1, 49, 50, 51, 63])(
    "computes the name that Crossplane generates from a prefix of %i characters",
    async (length) => {
      const prefix = "a-".repeat(32).slice(0, length);
      const metadataOf = (metadata) => ({ resource: { metadata } });
      const nameOf = (metadata, resourceName) =>
        generatedName(
          {
            observed: {
              composite: metadataOf({ uid: "a-uid", ...metadata }),
              resources: { "hook-b": metadataOf({ name: "restored" }) },
            },
          },
          resourceName,
        );
      const labels = { "crossplane.io/composite": prefix };
      const expected = crossplaneName(`${prefix}-`, "a-uid", "hook-é");

      expect(await nameOf({ name: prefix }, "hook-é")).toBe(expected);
      expect(await nameOf({ name: "child", labels }, "hook-é")).toBe(expected);
      expect(await nameOf({ name: prefix }, "hook-b")).toBe("restored");
    },
  );

  it("reads the config by type", () => {
    const config = getConfig(request);

    expect(config.list("zones")).toEqual(["a", "b"]);
    expect(config.object("network").number("mtu")).toBe(1500);
    expect(config.string("size", "small")).toBe("small");
    expect(config.strings("labels")).toEqual({});
  });

  it.each([
    [
      "config.zones: expected a string, got list",
      () => getConfig(request).string("zones"),
    ],
    [
      "config.zones: expected an object, got list",
      () => getConfig(request).object("zones"),
    ],
    [
      "config.network.name: expected a string, got nothing",
      () => getConfig(request).object("network").string("name"),
    ],
    [
      "config.size: expected a number, got null",
      () => getConfig(request).number("size"),
    ],
    [
      "spec.replicas: expected a number, got string",
      () => getComposite(request).object("spec").number("replicas", 1),
    ],
  ])('a typed getter throws "%s"', (message, read) => {
    expect(read).toThrow(new Error(message));
  });

  it.each([
    {
      label: "two short parts",
      parts: ["my-app", "bucket"],
      name: "my-app-bucket",
    },
    {
      label: "parts that total 63 characters",
      parts: ["a".repeat(56), "bucket"],
      name: `${"a".repeat(56)}-bucket`,
    },
    {
      label: "parts that exceed 63 characters",
      parts: ["a".repeat(57), "bucket"],
      name: `${"a".repeat(54)}-adfd8231`,
    },
    {
      label: "parts with a dot and an uppercase letter",
      parts: ["my.app", "Bucket"],
      name: "my-app-bucket-408754bf",
    },
    {
      label: "parts with an underscore and an uppercase letter",
      parts: ["my_app", "Bucket"],
      name: "my-app-bucket-3a5680d8",
    },
    { label: "a single hyphen", parts: ["-"], name: "x-280c9438" },
    { label: "an empty string", parts: [""], name: "x-811c9dc5" },
  ])(
    "generates a valid composed resource name from $label",
    ({ parts, name }) => {
      const label = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

      expect(childName(...parts)).toBe(name);
      expect(name).toMatch(label);
    },
  );
});

function execute(command: string, args: readonly string[], options) {
  return runCommand([command, ...args], options);
}

/** Copies the template, and replaces `greeter` with `name`. */
async function copyAs(name: string, to: string): Promise<void> {
  await writeTemplate("typescript", to, name);
  await linkInstalled(to);
}
