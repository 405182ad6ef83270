/** Compiles the Go adapter's builder, and runs it with an overlay. */
import { readdir, readFile, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";

import { writeFileAtomic } from "../../../util/atomic-file.js";
import { adapterOf, isAdapterSource } from "../init/adapter.js";
import { exists, MANIFEST_NAME } from "../shared/project-files.js";
import type { GoProject } from "./go-entry.js";
import type { BuildJob } from "./plan.js";
import { type BuilderOptions, runBuilder } from "./run-builder.js";

const MIN_GO_MINOR = 27;
const NEEDS_GO = `this needs Go 1.${MIN_GO_MINOR} or newer: install it from https://go.dev/dl`;

/**
 * These files import packages of the SDK that go.sum or vendor/ may lack, so they are compiled only
 * if the project needs them.
 */
const OPTIONAL_FILES = [
  { names: /^logg(?:er|ing)/u, neededBy: /\bwasmfn\.(?:Logger|Main)\b/u },
  { names: /^readiness/u, neededBy: /\bwasmfn\.Read/u },
];

/** @param added the text of the main package's additional files, by path */
export async function runGoBuilder(
  { cache, env, manifest, output, workDir }: BuildJob,
  { root, sources }: GoProject,
  mainPackage: string,
  added: ReadonlyMap<string, string>,
): Promise<void> {
  const options = { cwd: root, env: { ...env, GOOS: "", GOARCH: "" } };
  const name = await builderName(options);
  const adapter = await cache.provide("go", async (directory) => {
    if (!(await exists(join(directory, name))))
      await compileBuilder(directory, name, workDir, options);
  });

  // Another function in this Go module must not change this one's digest.
  const code = [...added, ...sources]
    .filter(
      ([path, text]) =>
        dirname(path) === mainPackage || !/^package main\b/mu.test(text),
    )
    .map(([, text]) => text);
  const replacements = await adapterOverlay(adapter, code);
  for (const [path, text] of new Map(added).set(MANIFEST_NAME, manifest)) {
    const file = join(workDir, basename(path));
    await writeFile(file, text);
    replacements[path] = file;
  }
  const overlay = join(workDir, "overlay.json");
  await writeFile(overlay, JSON.stringify({ Replace: replacements }));

  const builder = join(adapter, name);
  await runBuilder([builder, `./${mainPackage}`, output, overlay], options);
}

/** The builder parses the project's source, so each toolchain compiles its own. */
async function builderName(options: BuilderOptions): Promise<string> {
  const toolchain = await runBuilder(
    ["go", "env", "GOVERSION", "GOHOSTOS", "GOHOSTARCH"],
    { ...options, ifMissing: NEEDS_GO },
  );
  const minor = Number(/go1\.(\d+)/u.exec(toolchain)?.[1] ?? 0);
  if (minor < MIN_GO_MINOR)
    throw new Error(`found Go 1.${minor}, but ${NEEDS_GO}`);
  return `builder-${toolchain.trim().replaceAll(/[^\w.]+/gu, "-")}`;
}

async function compileBuilder(
  adapter: string,
  name: string,
  workDir: string,
  { cwd, env }: BuilderOptions,
): Promise<void> {
  const files = (await readdir(join(adapter, "wasmfn")))
    .filter((file) => /^build.*\.go$/u.test(file))
    .map((file) => join(adapter, "wasmfn", file));
  const compiled = join(workDir, name);
  // GOFLAGS may set another mode, for the module.
  const command = ["go", "build", "-buildmode=default", "-o", compiled];
  await runBuilder([...command, ...files], { cwd, env });
  await writeFileAtomic(join(adapter, name), await readFile(compiled), {
    mode: 0o700,
  });
}

/** Maps the paths below the project's wasmfn/ to the adapter's files. */
async function adapterOverlay(
  adapter: string,
  code: readonly string[],
): Promise<Record<string, string>> {
  const replacements: Record<string, string> = {};
  // An empty path hides a file, in case another function in this Go module has a copy of the adapter.
  for (const path of Object.keys(adapterOf("go").files))
    if (isAdapterSource(path)) replacements[path] = "";
  const omitted = OPTIONAL_FILES.filter(
    ({ neededBy }) => !code.some((text) => neededBy.test(text)),
  );
  for (const name of await readdir(join(adapter, "wasmfn")))
    if (!omitted.some(({ names }) => names.test(name)))
      replacements[`wasmfn/${name}`] = join(adapter, "wasmfn", name);
  return replacements;
}
