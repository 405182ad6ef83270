/** Reads what the function's code reports to the build; see denials.js. */
import { isOwnFile, readText } from "./project.js";
import { callersIn, mapStack } from "./stack.js";

/** @import { BuildEvent } from "./denials.js" */

/**
 * @param {string} output of the engine
 * @returns {{ events: BuildEvent[], rest: string }}
 */
export function takeEvents(output) {
  /** @type {BuildEvent[]} */
  const events = [];
  const rest = output.replace(/^.*?wasmfn\.event (\{.*\})\n/gm, (_, json) => {
    events.push(JSON.parse(json));
    return "";
  });
  return { events, rest };
}

/**
 * A library reads either a variable that the project names, or one of its own.
 *
 * @param {BuildEvent[]} events
 * @param {import("./stack.js").LineTable} table
 * @returns {Map<string, string>} the project's variables, or "*" for all, with the first line that led to each read
 */
export function projectVariables(events, table) {
  const words = new Set(
    table.files
      .filter(isOwnFile)
      .flatMap((file) => readText(file).split(/\W+/)),
  );
  const variables = new Map();
  for (const event of events) {
    if (event.kind !== "variable") continue;
    const { name, stack } = event;
    const locations = callersIn(mapStack(stack, table));
    const location = locations.find(isOwnFile);
    if (location === undefined || variables.has(name)) continue;
    if (location === locations[0] || name === "*" || words.has(name))
      variables.set(name, location);
  }
  return variables;
}
