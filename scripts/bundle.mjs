// Bundles src/ and its dependencies, which cuts the startup time to a third, and copies the templates
// of `module init` beside them. `npm run typecheck` checks the types.
//
//   node scripts/bundle.mjs <directory>
import { readFile } from "node:fs/promises";
import path from "node:path";

import { build } from "esbuild";

import { sourceCommit } from "./lib/commit.mjs";
import { copyInitFiles } from "./lib/init-files.mjs";

const root = path.dirname(import.meta.dirname);
const outdir = path.resolve(process.argv[2] ?? "dist");

/**
 * These packages read .proto files relative to their own directory, so the bundle must keep their
 * installed paths.
 *
 * @type {import("esbuild").Plugin}
 */
const protoReaders = {
  name: "proto-readers",
  setup(builder) {
    const filter =
      /node_modules\/(grpc-health-check|@grpc\/reflection)(\/build\/.*)\/[^/]+\.js$/;
    builder.onLoad({ filter }, async ({ path: file }) => {
      const [, name, dir] = filter.exec(file) ?? [];
      const installed = `require.resolve("${String(name)}/package.json")`;
      const dirname = `require("node:path").dirname(${installed})+"${String(dir)}"`;
      const source = await readFile(file, "utf8");
      return { contents: `var __dirname = ${dirname};${source}`, loader: "js" };
    });
  },
};

await build({
  absWorkingDir: root,
  outdir,
  entryPoints: {
    main: "src/main.ts",
    "keyless-worker": "src/loader/signatures/keyless-worker.ts",
    "policy-worker": "src/admission/cedar/worker/policy-worker.ts",
    "record-worker": "src/function/recording/record-worker.ts",
    // A separate entry point for the loader's benchmark.
    loader: "src/loader/index.ts",
  },
  bundle: true,
  splitting: true,
  format: "esm",
  platform: "node",
  target: "node26",
  // Cedar loads its WebAssembly file by path.
  external: ["@cedar-policy/cedar-wasm"],
  plugins: [protoReaders],
  // See src/util/build-info.ts.
  define: { BUNDLED_COMMIT: JSON.stringify(sourceCommit(root, process.env)) },
  // Bundled CommonJS packages need `require`.
  banner: {
    js: 'import{createRequire as forPackages}from"node:module";const require=forPackages(import.meta.url);',
  },
  // V8 keeps the source in memory, with two bytes per character if any comment is not Latin-1.
  minifyWhitespace: true,
  lineLimit: 200,
  sourcemap: true,
  sourcesContent: false,
  logLevel: "warning",
});
copyInitFiles(root, path.join(outdir, "init"));
