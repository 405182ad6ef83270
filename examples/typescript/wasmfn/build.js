/** Usage: node build.js <entry> <module.wasm> */
import { readFile, writeFile } from "node:fs/promises";
import path from "node:path";

import { bundle } from "./bundle.js";
import { componentize } from "./componentize.js";
import { environmentWarnings } from "./environment-check.js";
import { customSection } from "./sections.js";
import { mapStack } from "./stack.js";

const [entry = "", output = ""] = process.argv.slice(2);
const sourcePath = path.resolve(path.dirname(output), "function.js");
try {
  const table = await bundle(entry, sourcePath);
  /** @type {import("./environment-check.js").Read[]} */
  const reads = [];
  const component = await componentize(sourcePath, (read) => reads.push(read))
    .catch((/** @type {Error} */ error) => {
      // Top-level code runs here, and may throw.
      throw new Error(mapStack(error.message, table));
    })
    // A missing variable may be the cause of a failure.
    .finally(async () => {
      for (const warning of await environmentWarnings(reads, table))
        console.warn(`warning: ${warning}`);
    });
  // `function-wasm module inspect` shows this section.
  const version = await readFile(new URL("VERSION", import.meta.url), "utf8");
  const marker = customSection("wasmfn.adapter", version.trim());
  await writeFile(output, Buffer.concat([component, marker]));
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
