import { execFileSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";

import { installerFiles } from "../../support/typescript-example.js";
import { project, tempDir } from "../../support/harness/workspace.js";

const INSTALL = "node wasmfn/install.js";
const PACK = "tar czf archive.tgz package";

describe("TypeScript build: local packages", () => {
  const tools = tempDir();
  beforeAll(() => {
    const packages = ["pnpm@10.34.10", "yarn@1.22.22"];
    const flags = [
      "--no-fund",
      "--no-audit",
      "--loglevel=error",
      "--prefix",
      tools,
    ];
    execFileSync("npm", ["install", ...flags, ...packages]);
  });

  /** A function with copies of a folder, of that folder's own local dependency, and of a tarball. */
  async function installed(command: string) {
    const manifest = (name: string, dependencies = {}) => ({
      name,
      version: "1.0.0",
      dependencies,
    });
    const { run, write } = project(
      {
        ...installerFiles(),
        "fn/wasmfn/node_modules/installed": "",
        "fn/.npmrc": "install-links=true\noptimistic-repeat-install=true\n",
        "fn/package.json": manifest("fn", {
          models: "file:../models",
          archive: "file:../archive.tgz",
        }),
        "models/package.json": manifest("models", { base: "file:../base" }),
        "models/index.js": 'module.exports = require("base");',
        "models/schema.js": 'module.exports = "schema";',
        "base/package.json": manifest("base"),
        "base/index.js": 'module.exports = "v1";',
        "package/package.json": manifest("archive"),
        "package/index.js": 'module.exports = "v1";',
      },
      {
        PATH: `${tools}/node_modules/.bin:${process.env["PATH"]}`,
        YARN_CACHE_FOLDER: mkdtempSync(join(tools, "yarn-")),
        // In CI, pnpm would refuse to create its lock file.
        CI: "",
        npm_config_audit: "false",
      },
    );
    await run(`${PACK} && cd fn && ${command}`);
    /** Installs as `./build` does, and prints what a package exports. */
    const load = (name: string, want = 0) =>
      run(`cd fn && ${INSTALL} && node -p '"got " + require("${name}")'`, want);
    return { load, run, write };
  }

  it.each([
    { dependencies: { models: "file:../schemas/typescript" } },
    { dependencies: { models: "../empty" } },
    { devDependencies: { models: "file:../models.tgz" } },
  ])(
    "says how to generate missing models, before npm runs: %j",
    async (manifest) => {
      const { run } = project({
        ...installerFiles(),
        "fn/package.json": manifest,
      });

      const output = await run(`mkdir empty && cd fn && ${INSTALL}`, 1);

      expect(output).toMatch(/depends on \.\.\/.*`crossplane project build`/u);
      expect(output).not.toContain("npm error");
    },
  );

  const LOCKED = ["npm install", "pnpm install", "yarn install"];
  const UNLOCKED = "npm install --no-package-lock";

  it.each([...LOCKED, UNLOCKED])(
    "follows changed, removed and restored files after %s",
    async (command) => {
      const { load, run, write } = await installed(command);
      expect(await load("models")).toContain("got v1");

      // A new file, because pnpm's copies are hard links.
      await run("rm base/index.js");
      write({ "base/index.js": 'module.exports = "v2";' });
      expect(await load("models")).toContain("got v2");

      await run("mv models/schema.js .");
      expect(await load("models/schema", 1)).toContain("Cannot find module");

      await run("mv schema.js models");
      expect(await load("models/schema")).toContain("got schema");
    },
  );

  it.each(["npm install", "yarn install", UNLOCKED])(
    "keeps the copies while their content is unchanged after %s",
    async (command) => {
      const { load, run, write } = await installed(command);
      await load("models");
      write({
        "fn/node_modules/base/index.js": 'module.exports = "kept";',
        "base/index.js": 'module.exports = "v1";',
      });
      await run("echo edited > fn/function.ts");

      expect(await load("models")).toContain("got kept");
    },
  );

  it("replaces a copy that another installation made", async () => {
    const { load, run, write } = await installed("npm install");
    await load("models");
    write({ "base/index.js": 'module.exports = "v2";' });
    await run("cd fn && rm -r node_modules/base && npm install");
    write({ "base/index.js": 'module.exports = "v1";' });

    expect(await load("models")).toContain("got v1");
  });

  it.each(LOCKED)(
    "refuses a tarball that differs from the lock file of %s, until it is added again",
    async (command) => {
      const [manager] = command.split(" ");
      const { load, run, write } = await installed(command);
      write({ "package/index.js": 'module.exports = "v2";' });
      await run(PACK);

      expect(await load("archive", 1)).toContain(
        "../archive.tgz does not match its checksum",
      );

      await run(`cd fn && ${manager} remove archive`);
      if (manager === "yarn") await run("yarn cache clean");
      await run(`cd fn && ${manager} add file:../archive.tgz`);
      expect(await load("archive")).toContain("got v2");
    },
  );

  it("installs a changed tarball without a lock file", async () => {
    const { load, run, write } = await installed(UNLOCKED);
    await load("archive");
    write({ "package/index.js": 'module.exports = "v2";' });
    await run(PACK);

    expect(await load("archive")).toContain("got v2");
  });
});
