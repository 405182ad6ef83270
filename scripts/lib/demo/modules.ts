/** Builds and pushes the demo's modules, and pins them in its XRs. */
import { mkdir, readFile, writeFile } from "node:fs/promises";
import path from "node:path";

import { parse } from "@bytecodealliance/jco-transpile/wasm-tools";

import { type Environment, printOutput, type Shell } from "./shell.js";

/** The registry that the example files name. The server reaches the stand-in as its mirror. */
export const REGISTRY = "registry.example.org";

const GREETER = "../typescript/out/greeter.wasm";

/** The arguments of `module push`, by repository and tag. */
const MODULES = {
  "acme/greeter:v1": GREETER,
  "other/greeter:v1": GREETER,
  "acme/egress:v1": `${GREETER} --manifest modules/egress.yaml`,
  "acme/loop:v1": "out/loop.wasm",
  "acme/grow:v1": "out/grow.wasm",
};

/**
 * Builds the TypeScript example, and assembles the modules in WebAssembly text. Neither needs a
 * toolchain other than Node.
 * @param directory examples/demo
 */
export async function buildModules(
  shell: Shell,
  directory: string,
): Promise<void> {
  // The build installs npm packages, so it needs the user's registry and proxy settings.
  await runQuietly(
    shell,
    "function-wasm module build ../typescript",
    process.env,
  );
  await mkdir(path.join(directory, "out"), { recursive: true });
  for (const name of ["loop", "grow"]) {
    const source = path.join(directory, `modules/${name}.wat`);
    const wasm = await parse(await readFile(source, "utf8"));
    await writeFile(path.join(directory, `out/${name}.wasm`), wasm);
  }
}

/** Pushes each module to the registry at `host`, and writes out/xrs.yaml with their digests. */
export async function pushModules(
  shell: Shell,
  directory: string,
  host: string,
  env: Environment,
): Promise<void> {
  const digests = new Map<string, string>();
  for (const [name, args] of Object.entries(MODULES)) {
    const command = `function-wasm module push ${args} ${host}/${name}`;
    const output = await runQuietly(shell, command, env);
    digests.set(`${REGISTRY}/${name}`, /@sha256:\w+/u.exec(output)?.[0] ?? "");
  }
  const xrs = await readFile(path.join(directory, "xrs.yaml"), "utf8");
  const pinned = xrs.replaceAll(
    /[\w./:@-]+/gu,
    (word) => word + (digests.get(word) ?? ""),
  );
  await writeFile(path.join(directory, "out/xrs.yaml"), pinned);
}

/**
 * Returns a command's stdout.
 * @throws Error if the command fails, after printing its output
 */
async function runQuietly(
  shell: Shell,
  command: string,
  env: Environment,
): Promise<string> {
  const { exitCode, stdout, stderr } = await shell.start(command, env).result;
  if (exitCode === 0) return stdout;
  printOutput(stdout + stderr);
  throw new Error(`this command failed: ${command}`);
}
