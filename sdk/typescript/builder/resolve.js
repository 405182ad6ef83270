/** Resolves and bundles the project's packages for the adapter, which may be outside the project. */
import path from "node:path";

import * as esbuild from "esbuild";

export const SDK = "@crossplane-org/function-sdk-typescript";

/**
 * With pnpm and Yarn, only a package itself can resolve its dependencies.
 *
 * @param {esbuild.PluginBuild} build
 * @param {string[]} names each is a dependency of the one before, or repeats it
 * @returns {Promise<esbuild.ResolveResult | undefined>} for the last one
 */
export async function resolveChain(build, names) {
  let resolveDir = process.cwd();
  let result;
  for (const name of new Set(names)) {
    result = await build.resolve(name, {
      kind: "import-statement",
      resolveDir,
    });
    if (result.errors.length > 0) break;
    resolveDir = path.dirname(result.path);
  }
  return result;
}

/**
 * @param {esbuild.BuildOptions} options by default, it bundles for Node.js
 * @returns {Promise<{ code: string, metafile: esbuild.Metafile }>} the code of all outputs
 */
export async function buildInMemory(options) {
  const { metafile, outputFiles } = await esbuild.build({
    bundle: true,
    platform: "node",
    ...options,
    write: false,
    metafile: true,
    logLevel: "silent",
  });
  return { code: outputFiles.map(({ text }) => text).join(""), metafile };
}
