/** Runs a module's engine in Node.js. Wizer cannot call the function, because it has none of the runtime's imports. */
import { runInNewContext } from "node:vm";

import { takeEvents } from "../build-events.js";
import { PAGE_BYTES } from "../sections.js";
import { Host, Unavailable } from "./host.js";

/**
 * @typedef {object} Outcome
 * @property {Buffer} [response]
 * @property {string} [failure] continues "the function …"
 * @property {import("../denials.js").BuildEvent[]} reads those of variables, the clock and the request's fields
 */

/** The runtime's default limit. */
const TIMEOUT_SECONDS = 30;
/** A result has its case in the first byte, and its value in the next word. */
const RESULT_VALUE_OFFSET = 4;

/** @type {any} The types of Node.js do not have this global. */
const { Instance, Module } = Reflect.get(globalThis, "WebAssembly");

/**
 * @param {Uint8Array} engine a core module
 * @returns {(time: Date, memory?: Uint8Array) => Host} starts an instance, by default with the module's own memory
 */
export function compile(engine) {
  const compiled = new Module(engine);
  return (time, memory) => {
    const host = new Host(time);
    /** @type {Record<string, Record<string, Function>>} */
    const imports = {};
    for (const each of Module.imports(compiled))
      (imports[each.module] ??= {})[each.name] = host.importFor(each);
    host.exports = new Instance(compiled, imports).exports;
    if (memory === undefined) return host;
    host.exports.memory.grow((memory.length - host.memory.length) / PAGE_BYTES);
    host.memory.set(memory);
    return host;
  };
}

/**
 * @param {Host} host it cannot be used after a failure
 * @param {Uint8Array} request
 * @param {string[]} variables to set
 * @returns {Outcome}
 * @throws {Error} after a timeout
 */
export function call(host, request, variables = []) {
  host.variables = variables;
  host.output = "";
  let result;
  try {
    result = runInNewContext(
      "run()",
      { run: () => run(host, request) },
      { timeout: TIMEOUT_SECONDS * 1000 },
    );
  } catch (cause) {
    if (Object(cause).code === "ERR_SCRIPT_EXECUTION_TIMEOUT")
      throw new Error(`a call takes more than ${TIMEOUT_SECONDS} s`, { cause });
    result = {
      failure: cause instanceof Unavailable ? cause.message : "crashes",
    };
  }
  return { ...result, reads: takeEvents(host.output).events };
}

/**
 * @param {Host} host
 * @param {Uint8Array} request
 * @returns {Omit<Outcome, "reads">}
 */
function run(host, request) {
  const result = host.exports.run(...host.allocate(request));
  const isError = host.memory[result] !== 0;
  const value = host.readList(result + RESULT_VALUE_OFFSET);
  host.exports.cabi_post_run(result);
  return isError ? { failure: `fails: ${value}` } : { response: value };
}
