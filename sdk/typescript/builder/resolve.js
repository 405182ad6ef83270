/** Resolves the function SDK and its dependencies for the adapter, which may be outside the project. */
import path from "node:path";

export const SDK = "@crossplane-org/function-sdk-typescript";

/**
 * With pnpm and Yarn, only a package itself can resolve its dependencies.
 *
 * @param {import("esbuild").PluginBuild} build
 * @param {string[]} names each is a dependency of the one before, or repeats it
 * @returns {Promise<import("esbuild").ResolveResult | undefined>} for the last one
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
