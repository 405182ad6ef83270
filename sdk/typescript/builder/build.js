/**
 * Usage: node build.js <entry> <module.wasm> [source]
 *
 * `function-wasm module build` passes the entry's source code if the project has no such file.
 */
import { readFile, writeFile } from "node:fs/promises";
import path from "node:path";

import { bundle } from "./bundle.js";
import {
  checkDenials,
  noteClockReads,
  warnAboutVariables,
  withLastDenial,
} from "./checks/top-level.js";
import { componentize } from "./componentize.js";
import { customSection } from "./sections.js";
import { mapStack } from "./stack.js";

const [entry = "", output = "", source] = process.argv.slice(2);
const sourcePath = path.resolve(path.dirname(output), "function.js");
try {
  const table = await bundle(entry, sourcePath, source);
  /** @type {import("./denials.js").BuildEvent[]} */
  const events = [];
  const component = await componentize(sourcePath, (each) => events.push(each))
    .catch((/** @type {Error} */ error) => {
      // Top-level code runs here, and may throw.
      throw new Error(withLastDenial(mapStack(error.message, table), events));
    })
    // A missing variable may be the cause of a failure.
    .finally(() => warnAboutVariables(events, table));
  noteClockReads(events);
  checkDenials(events);
  // `function-wasm module inspect` shows this section.
  const version = await readFile(new URL("VERSION", import.meta.url), "utf8");
  const marker = customSection("wasmfn.adapter", version.trim());
  await writeFile(output, Buffer.concat([component, marker]));
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
