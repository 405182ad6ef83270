import { execFile } from "node:child_process";
import {
  chmod,
  copyFile,
  mkdir,
  readdir,
  readFile,
  realpath,
} from "node:fs/promises";
import path from "node:path";
import { promisify } from "node:util";

import { beforeEach, describe, expect, it } from "vitest";

import { checkCommand } from "../../../scripts/lib/npm/installed-command.mjs";
import { committedFiles, root, textOf } from "../../support/committed-files.js";
import { missingPythonTools } from "../../support/python-project.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { tempDir } from "../../support/harness/workspace.js";

const execute = promisify(execFile);

/** Each method installs the clone under `dir` and returns the command's path. */
const installMethods = [
  {
    name: "npm pack and npm install --global",
    async install(dir: string) {
      await npm(root, "pack", "--pack-destination", dir);
      const [archive = ""] = (await readdir(dir)).map((name) =>
        path.join(dir, name),
      );
      await npm(dir, "install", "--global", "--prefix", dir, archive);
      return path.join(dir, "bin/function-wasm");
    },
  },
  {
    name: "npm install git+file://",
    async install(dir: string) {
      const clone = path.join(dir, "clone");
      for (const file of committedFiles()) {
        await mkdir(path.dirname(path.join(clone, file)), { recursive: true });
        await copyFile(path.join(root, file), path.join(clone, file));
      }
      const git = (...args: string[]) => execute("git", ["-C", clone, ...args]);
      const author = [
        "-c",
        "user.name=test",
        "-c",
        "user.email=test@localhost",
      ];
      await git("init", "--quiet");
      await git("add", "--all");
      await git(...author, "commit", "--quiet", "--message", "all of it");
      const project = path.join(dir, "project");
      await mkdir(project);
      await npm(project, "install", `git+file://${clone}`);
      return path.join(project, "node_modules/.bin/function-wasm");
    },
  },
];

let dir: string;

beforeEach(async () => {
  dir = tempDir();
  // When the tests run as root, the command runs as another user.
  await chmod(dir, 0o755);
});

describe("tooling/package/npm", () => {
  it.each(installMethods)(
    "$name installs a command that builds, serves, renders and inspects",
    async ({ install }) => {
      const command = await install(dir);
      const work = path.join(dir, "work");
      await mkdir(work);

      await checkCommand(command, work);

      const project = path.join(dir, "greeter");
      await execute(command, [
        "module",
        "init",
        project,
        "--lang=typescript",
        "--minimal",
      ]);
      await linkInstalled(project);
      const built = await execute(command, ["module", "build"], {
        cwd: project,
        env: { ...process.env, ...SHARED_CACHE },
      });
      expect(built.stdout).toBe("out/greeter.wasm\n");

      const dist = path.dirname(await realpath(command));
      expect(await initFiles(dist)).toEqual(
        await initFiles(path.join(root, "dist")),
      );
    },
    600_000,
  );

  it.skipIf(missingPythonTools())(
    "scripts/build-npm-package.mjs builds a package that installs offline, and prints the minimum OS version",
    async () => {
      const made = await script("build-npm-package", "--output", dir);
      const [archive = ""] = await readdir(dir);
      const checked = await script(
        "check-npm-package",
        path.join(dir, archive),
      );

      expect(made).toMatch(
        /^function-wasm-[\d.]+-(linux|darwin)-(x64|arm64)\.tgz: [\d.]+ MB, needs (glibc|macOS) [\d.]+ or newer\n$/,
      );
      expect(checked).toMatch(/^\S+: is a good package\n$/);
      // The manual states the minimum glibc version only for builds on Debian 12.
      if (await isDebian12()) {
        const oldest = /glibc [\d.]+/.exec(made)?.[0] ?? "";
        expect(textOf("docs/install.md")).toContain(
          `Built on Debian 12, that is ${oldest}: `,
        );
      }
    },
    600_000,
  );
});

async function isDebian12(): Promise<boolean> {
  if (process.platform !== "linux") return false;
  const text = await readFile("/etc/os-release", "utf8");
  return /^VERSION_CODENAME=bookworm$/m.test(text);
}

/** The templates of `module init`, without .npmrc, which npm never packs. */
async function initFiles(dist: string): Promise<string[]> {
  const names = await readdir(path.join(dist, "init"), { recursive: true });
  return names.filter((name) => path.basename(name) !== ".npmrc").sort();
}

async function script(name: string, ...args: string[]): Promise<string> {
  const file = path.join(root, `scripts/${name}.mjs`);
  return (await execute(process.execPath, [file, ...args])).stdout;
}

function npm(cwd: string, ...args: string[]) {
  const flags = ["--no-audit", "--no-fund", "--prefer-offline"];
  return execute("npm", [...args, ...flags], { cwd, maxBuffer: 2 ** 26 });
}
