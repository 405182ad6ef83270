/**
 * Reports denials: failures that only a module has. A denial fails the call even if the function catches the error,
 * unless `fallbacks` in wasmfn.yaml lists its feature. The runtime decides that, and for top-level code the build does.
 */
import { log } from "./host.js";
import { callersOf, isOwn } from "./origin.js";

/** @typedef {"memory" | "stack" | "http" | "kubernetes" | "sockets" | "processes" | "threads" | "files" | "env" | "apis"} Feature */
/** @typedef {{ kind: "denial", feature: Feature, reason: string, location: string | undefined, isOwn: boolean }} DenialEvent */
/** @typedef {{ kind: "variable", name: string, stack: string }} VariableEvent */
/** @typedef {{ kind: "clock", location: string }} ClockEvent */
/** @typedef {{ kind: "field", name: string }} FieldEvent a read of a field of the request */
/** @typedef {DenialEvent | VariableEvent | ClockEvent | FieldEvent} BuildEvent something that code did during the build */

/** Whether top-level code is running. It cannot call the runtime. */
export let isBuilding = true;
/** Whether the build is watching what the code reads: in top-level code, and during the warm-up. */
export let isTraced = true;

/** @type {Set<Feature>} */
const reported = new Set();
// Top-level code may replace the method.
const printError = console.error.bind(console);

/**
 * Opts in to the denials that the runtime sees. Memory is not among them, because the engine can continue with a
 * smaller heap after a refused `memory.grow`; see caught.js.
 *
 * @returns {void}
 */
export function startReporting() {
  isBuilding = false;
  isTraced = false;
  log("debug", "wasmfn.strict", [["features", "http,files"]]);
}

/** @returns {void} */
export function traceThisRun() {
  isTraced = true;
}

/**
 * @param {Feature} feature
 * @param {string} reason one line, with what was attempted and the remedy
 * @param {string[]} [callers] by default, those of this call
 * @returns {void}
 */
export function deny(feature, reason, callers) {
  if (reported.has(feature)) return;
  callers ??= callersOf(new Error());
  const location = callers.find(isOwn) ?? callers[0];
  if (isBuilding) {
    const origin = { location, isOwn: isOwn(location) };
    reportToBuild({ kind: "denial", feature, reason, ...origin });
    return;
  }
  log("debug", "wasmfn.denied", [
    ["feature", feature],
    ["reason", location === undefined ? reason : `${location}: ${reason}`],
  ]);
  reported.add(feature);
}

/**
 * Reports a denial, and returns the error to throw.
 *
 * @param {Feature} feature
 * @param {string} reason
 * @returns {Error}
 */
export function denialError(feature, reason) {
  deny(feature, reason);
  return new Error(reason);
}

/**
 * @param {BuildEvent} event
 * @returns {void}
 */
export function reportToBuild(event) {
  // build-events.js collects these lines.
  printError(`wasmfn.event ${JSON.stringify(event)}`);
}
