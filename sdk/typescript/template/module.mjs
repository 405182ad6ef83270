// The entry point of the WebAssembly module.
import { compose } from "./src/function.ts";
import { component } from "./wasmfn/component.js";

export const run = component(compose);
