import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { describe, expect, it } from "vitest";

import { SHARED_CACHE } from "../../support/shared-cache.js";
import { CLI, shell } from "../../support/harness/command.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { tempDir } from "../../support/harness/workspace.js";

const SDK = "@crossplane-org/function-sdk-typescript";

describe("sdk/typescript/package-managers: a workspace of another package manager", () => {
  const parent = tempDir();

  it.each([
    {
      tool: "pnpm@10.34.10",
      name: "pnpm",
      lock: "pnpm-lock.yaml",
      range: "workspace:*",
    },
    { tool: "yarn@1.22.22", name: "yarn", lock: "yarn.lock", range: "1.0.0" },
    {
      tool: "@yarnpkg/cli-dist@4.19.0",
      name: "yarn",
      lock: "yarn.lock",
      range: "workspace:*",
    },
  ])("builds with $tool", async ({ lock, name, range, tool }) => {
    const dir = mkdtempSync(join(parent, "test-"));
    const [workspace, fn] = [join(dir, "workspace"), join(dir, "workspace/fn")];
    const isBerry = tool.startsWith("@");
    const files = {
      "package.json": {
        private: true,
        workspaces: ["fn", "shared"],
        // The SDK does not declare its dependency on this package, so Plug'n'Play needs it listed
        // here, even on plain Node.js.
        ...(isBerry && { dependencies: { "@bufbuild/protobuf": "^2" } }),
      },
      ...(name === "pnpm" && {
        "pnpm-workspace.yaml": "packages: [fn, shared]",
      }),
      "shared/package.json": { name: "shared", version: "1.0.0" },
      "shared/index.js": 'export const text = "from the workspace";',
      "fn/package.json": {
        name: "fn",
        version: "1.0.0",
        dependencies: { [SDK]: "0.7.0", shared: range },
      },
      "fn/fn.ts": `import { text } from "shared";
export const compose: ComposeFunction = (_, __, logger) => logger.child({}, { redact: ["a"] }).info(text);`,
    };
    for (const [file, content] of Object.entries(files)) {
      mkdirSync(dirname(join(workspace, file)), { recursive: true });
      const text =
        typeof content === "string" ? content : JSON.stringify(content);
      writeFileSync(join(workspace, file), text);
    }
    const registry = execFileSync("npm", ["config", "get", "registry"], {
      encoding: "utf8",
    }).trim();
    const env = {
      PATH: `${dir}/tool/node_modules/.bin:${process.env["PATH"]}`,
      // In CI, each tool would refuse to create its lock file.
      CI: "",
      ...(isBerry && {
        YARN_GLOBAL_FOLDER: join(dir, "yarn"),
        YARN_ENABLE_IMMUTABLE_INSTALLS: "false",
        YARN_NPM_REGISTRY_SERVER: registry,
        YARN_UNSAFE_HTTP_WHITELIST: new URL(registry).hostname,
      }),
    };
    async function succeed(command: string, cwd: string): Promise<void> {
      const { code, output } = await shell(command, cwd, env);
      expect(code, output).toBe(0);
    }
    await succeed(
      `npm install --no-fund --no-audit --prefix tool ${tool}`,
      dir,
    );
    await succeed(
      `${name} install ${tool.startsWith("yarn@") ? "--ignore-engines" : ""} && rm -rf node_modules */node_modules .pnp.*`,
      workspace,
    );
    const locked = readFileSync(join(workspace, lock), "utf8");
    await linkInstalled(fn, ["wasmfn"]);
    await succeed(
      `XDG_CACHE_HOME="${SHARED_CACHE.XDG_CACHE_HOME}" ${CLI} module build && rm -r out`,
      fn,
    );
    await succeed(`${CLI} module init . --lang typescript`, fn);
    await linkInstalled(fn, ["wasmfn"]);

    await succeed("./build", fn);

    expect(readFileSync(join(fn, "out/function.js"), "utf8")).toContain(
      "from the workspace",
    );
    expect(readFileSync(join(workspace, lock), "utf8")).toBe(locked);
  });
});
