/** Makes a component of fetch.js, with the tools that examples/typescript has installed. */
import { readFile, writeFile } from "node:fs/promises";

const here = new URL(".", import.meta.url);
const example = new URL("../../../../examples/typescript/", here);
const tools =
  "node_modules/@bytecodealliance/componentize-js/src/componentize.js";
const { componentize } = await import(new URL(tools, example).href);
const { component } = await componentize(
  await readFile(new URL("fetch.js", here), "utf8"),
  {
    witPath: new URL("wit/world.wit", example).pathname,
    worldName: "function",
    disableFeatures: ["fetch-event"],
  },
);
await writeFile(process.argv[2], component);
