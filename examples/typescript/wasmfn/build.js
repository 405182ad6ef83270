/** Usage: node build.js <entry> <module.wasm> */
import { writeFile } from "node:fs/promises";
import path from "node:path";

import { bundle } from "./bundle.js";
import { componentize } from "./componentize.js";
import { mapStack } from "./stack.js";

const [entry = "", output = ""] = process.argv.slice(2);
const sourcePath = path.resolve(path.dirname(output), "function.js");
try {
  const table = await bundle(entry, sourcePath);
  const component = await componentize(sourcePath).catch(
    (/** @type {Error} */ error) => {
      // Top-level code runs here, and may throw.
      throw new Error(mapStack(error.message, table));
    },
  );
  await writeFile(output, component);
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
