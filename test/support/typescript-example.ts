import { execFile } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import {
  copyFile,
  cp,
  mkdir,
  mkdtemp,
  readFile,
  rename,
  rm,
  symlink,
  utimes,
} from "node:fs/promises";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";

import { build, type Plugin } from "esbuild";

import { createAdapterCache } from "../../src/cli/module/build/adapter-cache.js";
import { SHARED_CACHE } from "./shared-cache.js";
import { templateDir } from "./templates.js";
import { root } from "./committed-files.js";

const example = templateDir("typescript");
const cache = join(root, "build/typescript-packages");

/** Links the template's dependencies into a copy of it, so that its build does not install them. */
export async function linkInstalled(
  project: string,
  folders = [".", "wasmfn"],
): Promise<void> {
  for (const folder of folders) {
    const isMinimal = folder === "wasmfn" && !existsSync(join(project, folder));
    await (isMinimal ? linkBuildTools() : link(folder, join(project, folder)));
  }
}

/** Copies a fixture that has its own lock file, and links its dependencies and the build's tools. */
export async function copyFixture(
  name: string,
  project: string,
): Promise<void> {
  const fixture = join(root, "test/guests/typescript", name);
  await cp(fixture, project, { recursive: true });
  await Promise.all([link(fixture, project), linkBuildTools()]);
}

/** Links the build's tools into the shared cache, so that `module build` does not install them. */
async function linkBuildTools(): Promise<void> {
  const clock = { nowMs: Date.now, monotonicMs: Date.now };
  const adapters = createAdapterCache(SHARED_CACHE, clock, () => undefined);
  await adapters.provide("typescript", async (directory) => {
    if (!existsSync(join(directory, "wasmfn/node_modules")))
      await linkInstalled(directory, ["wasmfn"]);
  });
}

/** The files that install a project's dependencies, for the project in `fn/`. */
export function installerFiles(): Record<string, string> {
  const files = ["install.js", "local-packages.js"].map((name) => [
    `fn/wasmfn/${name}`,
    readFileSync(join(example, "wasmfn", name), "utf8"),
  ]);
  return {
    "fn/wasmfn/package.json": '{"type": "module"}',
    ...Object.fromEntries(files),
  };
}

/** Imports code that uses the template's files, by paths relative to the template, and its dependencies. */
export async function importFromTemplate(
  source: string,
  { from = ".", plugins = [] as Plugin[] } = {},
) {
  const nodePaths = [await installed("wasmfn"), await installed(".")];
  const outfile = join(cache, `${randomUUID()}.mjs`);
  await build({
    stdin: { contents: source, resolveDir: join(example, from), loader: "ts" },
    bundle: true,
    format: "esm",
    platform: "node",
    // grpc-js is CommonJS.
    banner: {
      js: 'import * as nodeModule from "node:module"; const require = nodeModule.createRequire(import.meta.url);',
    },
    nodePaths,
    plugins,
    outfile,
  });
  try {
    return await import(pathToFileURL(outfile).href);
  } finally {
    await rm(outfile);
  }
}

async function link(folder: string, to: string): Promise<void> {
  await symlink(await installed(folder), join(to, "node_modules"));
  const lock = join(to, "package-lock.json");
  // The lock file must be older than the installed packages, or the build would install them again.
  if (existsSync(lock)) await utimes(lock, 1, 1);
}

const installations = new Map<string, Promise<string>>();

/** The node_modules for a folder of the template, or an absolute one. They are installed once per lock file. */
function installed(folder: string): Promise<string> {
  const installation = installations.get(folder) ?? install(folder);
  installations.set(folder, installation);
  return installation;
}

async function install(folder: string): Promise<string> {
  const lock = await readFile(resolve(example, folder, "package-lock.json"));
  const target = join(cache, createHash("sha256").update(lock).digest("hex"));
  if (!existsSync(target)) {
    await mkdir(cache, { recursive: true });
    const staging = await mkdtemp(join(cache, "staging-"));
    for (const file of ["package.json", "package-lock.json"])
      await copyFile(resolve(example, folder, file), join(staging, file));
    const args = ["ci", "--no-fund", "--no-audit", "--prefer-offline"];
    await promisify(execFile)("npm", args, { cwd: staging });
    // Another test file may have finished first.
    await rename(staging, target).catch(() => rm(staging, { recursive: true }));
  }
  return join(target, "node_modules");
}
