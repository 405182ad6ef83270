import { cpSync } from "node:fs";

import { expect } from "vitest";

import { templateDir } from "../../support/templates.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { project } from "../../support/harness/workspace.js";

export const tsconfig = (options = {}) => ({
  compilerOptions: {
    module: "nodenext",
    rootDir: "src",
    outDir: "dist",
    lib: ["es5"],
    types: [],
    ...options,
  },
  include: ["src"],
});

/** Bundles `fn/src/main.ts` as for a module, but without the globals that need the module's engine. */
export async function bundled(
  files: Record<string, unknown>,
  { before = "true", exitCode = 0, entry = 'import "./src/main.ts";' } = {},
) {
  const { dir, run, write } = project({});
  cpSync(`${templateDir("typescript")}/wasmfn`, `${dir}/fn/wasmfn`, {
    recursive: true,
  });
  await linkInstalled(`${dir}/fn`);
  write({
    "fn/package.json": { type: "module" },
    "fn/tsconfig.json": tsconfig(),
    "fn/wasmfn/globals.js": "globalThis.wasmfnCaught = (error) => error;",
    "fn/wasmfn/host.js": "export function log() {}",
    "fn/bundle.mjs": `import { bundle } from "./wasmfn/bundle.js";
      await bundle("module.mjs", "out/function.mjs", ${JSON.stringify(entry)})
        .catch(({ message }) => { console.error(message); process.exit(1); });`,
    ...files,
  });
  const output = await run(`cd fn && ${before} && node bundle.mjs`, exitCode);
  return { dir, run, messages: output.split("\n").filter(Boolean) };
}

export const matching = (patterns: RegExp[]) =>
  patterns.map((pattern) => expect.stringMatching(pattern));
