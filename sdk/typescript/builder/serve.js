/**
 * Usage: node wasmfn/serve.js [main file] [flags of the server]
 *
 * Bundles and starts the function's native gRPC server, for `function-wasm module run --native`. The main file is
 * src/main.ts by default.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";

import {
  LOCATION_MARKERS,
  sectionsOf,
  withLocations,
} from "./data-files/locations.js";
import "./install.js";
import { LIKE_NODE } from "./node-options.js";

// A static import would be resolved before install.js has installed the packages.
const esbuild = await import("esbuild");
const { warnAboutCompilerOptions } = await import("./checks/tsconfig.js");

const hasMain = process.argv[2]?.startsWith("-") === false;
const entryPoints = hasMain ? process.argv.splice(2, 1) : ["src/main.ts"];
const outfile = path.resolve("out/native.mjs");
if (mkdirSync("out", { recursive: true }) !== undefined)
  writeFileSync("out/.gitignore", "*\n");

const { metafile } = await esbuild
  .build({
    ...LIKE_NODE,
    entryPoints,
    outfile,
    // With the packages, so that imports resolve as they do for the module.
    bundle: true,
    format: "esm",
    // Node.js cannot parse decorators.
    target: `node${process.versions.node}`,
    metafile: true,
    define: LOCATION_MARKERS,
    // CommonJS packages need `require` for Node.js built-in modules.
    banner: {
      js: 'import { createRequire as wasmfnCreateRequire } from "node:module"; const require = wasmfnCreateRequire(import.meta.url), wasmfnImportMeta = import.meta;',
    },
    inject: [path.join(import.meta.dirname, "print-errors.js")],
    sourcemap: true,
    sourcesContent: false,
    logLevel: "warning",
  })
  // esbuild has printed the errors.
  .catch(() => process.exit(1));
await esbuild.stop();
const sections = sectionsOf(readFileSync(outfile, "utf8"), metafile);
warnAboutCompilerOptions(metafile, sections);
// As in the module, data files are relative to the source files.
writeFileSync(
  outfile,
  withLocations(sections, (file) => (file ? path.resolve(file) : undefined)),
);

process.setSourceMapsEnabled(true);
await import(pathToFileURL(outfile).href);

// The SDK's graceful shutdown would wait forever for a function that hangs.
process.removeAllListeners("SIGINT").removeAllListeners("SIGTERM");
