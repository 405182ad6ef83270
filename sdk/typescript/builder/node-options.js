/** @satisfies {import("esbuild").BuildOptions} The options with which esbuild loads code as Node.js does. */
export const LIKE_NODE = {
  platform: /** @type {const} */ ("node"),
  // This list replaces esbuild's `module` condition.
  conditions: ["module-sync", "node-addons"],
  ignoreAnnotations: true,
  keepNames: true,
};
