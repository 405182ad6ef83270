/** Usage: node build.js <entry> <module.wasm> */
import { writeFile } from "node:fs/promises";
import path from "node:path";

import { componentize } from "@bytecodealliance/componentize-js";

import { bundle } from "./bundle.js";

const [entry = "", output = ""] = process.argv.slice(2);
const sourcePath = path.resolve(path.dirname(output), "function.js");
try {
  await bundle(entry, sourcePath);
  const { component } = await componentize({
    sourcePath,
    witPath: path.join(import.meta.dirname, "wit"),
    worldName: "function",
    // `http` stays on for `fetch`. The module still runs without an egress grant.
    disableFeatures: ["fetch-event"],
  });
  await writeFile(output, component);
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
