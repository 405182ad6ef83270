// Makes the program in src/ and the packages it uses into a few files, which start in a third of the
// time, and puts what `module init` writes beside them. It checks no types: that is `npm run typecheck`.
//
//   node scripts/bundle.mjs <directory>
import { readFile } from "node:fs/promises";
import path from "node:path";

import { build } from "esbuild";

import { copyInitFiles } from "./lib/init-files.mjs";

const root = path.dirname(import.meta.dirname);
const outdir = path.resolve(process.argv[2] ?? "dist");

/**
 * Packages that read .proto files from a folder beside their own, and so must go on knowing where
 * they were installed.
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
    "policy-worker": "src/admission/cedar/worker/policy-worker.ts",
    "record-worker": "src/function/recording/record-worker.ts",
    // For bench/, which measures it alone.
    loader: "src/loader/index.ts",
  },
  bundle: true,
  splitting: true,
  format: "esm",
  platform: "node",
  target: "node20.19",
  // It has a file of WebAssembly, and is loaded by its place.
  external: ["@cedar-policy/cedar-wasm"],
  plugins: [protoReaders],
  // What CommonJS packages ask Node for.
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
