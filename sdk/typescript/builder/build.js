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
import { applyWarmUp } from "./warm-up/warm-up.js";

const [entry = "", output = "", source] = process.argv.slice(2);
const sourcePath = path.resolve(path.dirname(output), "function.js");
try {
  const table = await bundle(entry, sourcePath, source);
  /** @type {import("./denials.js").BuildEvent[]} */
  const events = [];
  const cold = await componentize(sourcePath, (each) => events.push(each))
    .catch((/** @type {Error} */ error) => {
      // Top-level code runs here, and may throw.
      throw new Error(withLastDenial(mapStack(error.message, table), events));
    })
    // A missing variable may be the cause of a failure.
    .finally(() => warnAboutVariables(events, table));
  noteClockReads(events);
  checkDenials(events);
  const { component, warmUp } = await applyWarmUp(cold, table);
  const version = await readFile(new URL("VERSION", import.meta.url), "utf8");
  // `function-wasm module inspect` and `module compare` read these.
  const markers = [
    customSection("wasmfn.adapter", version.trim()),
    customSection("wasmfn.warm-up", warmUp),
  ];
  await writeFile(output, Buffer.concat([component, ...markers]));
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
