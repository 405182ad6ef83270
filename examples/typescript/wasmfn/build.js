/** Usage: node build.js <entry> <module.wasm> */
import { writeFile } from "node:fs/promises";
import path from "node:path";

import { componentize } from "@bytecodealliance/componentize-js";

import { bundle } from "./bundle.js";
import { mapStack } from "./stack.js";

const [entry = "", output = ""] = process.argv.slice(2);
const sourcePath = path.resolve(path.dirname(output), "function.js");
try {
  const table = await bundle(entry, sourcePath);
  const { component } = await componentize({
    sourcePath,
    witPath: path.join(import.meta.dirname, "wit"),
    worldName: "function",
    // `http` stays on for `fetch`. The module still runs without an egress grant.
    disableFeatures: ["fetch-event"],
  }).catch((/** @type {Error} */ error) => {
    // Top-level code runs here, and may throw.
    throw new Error(mapStack(error.message, table));
  });
  await writeFile(output, component);
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
