/** Checks what top-level code did. It runs during the build, and in a container it would run at startup. */
import { projectVariables } from "../build-events.js";
import { fallbackHint, hasFallback } from "../project.js";

/** @import { BuildEvent } from "../denials.js" */

/**
 * @param {BuildEvent[]} events
 * @param {import("../stack.js").LineTable} table
 * @returns {void}
 */
export function warnAboutVariables(events, table) {
  for (const [name, location] of projectVariables(events, table)) {
    console.warn(
      name === "*"
        ? `warning: ${location}: top-level code reads all of process.env during the build, without the step's variables. Read it inside the function; until then, a step that sets any variable fails.`
        : `warning: ${location}: top-level code reads process.env.${name} during the build, when it is not set. Read it inside the function; until then, a step that sets it fails.`,
    );
  }
}

/**
 * @param {BuildEvent[]} events
 * @returns {void}
 */
export function noteClockReads(events) {
  const reads = events.filter((event) => event.kind === "clock");
  for (const location of new Set(reads.map((read) => read.location)))
    console.warn(
      `note: ${location}: top-level code reads the clock, and gets the time of the build, so each build has a different digest`,
    );
}

/**
 * A library that catches an error while it loads is detecting its platform, so it only gets a note.
 *
 * @param {BuildEvent[]} events
 * @returns {void}
 * @throws {Error} with a line for each denial that has no fallback
 */
export function checkDenials(events) {
  const problems = new Set();
  const notes = new Set();
  for (const event of events) {
    if (event.kind !== "denial" || hasFallback(event.feature)) continue;
    const { feature, reason, location = "top-level code" } = event;
    // An HTTP client sends its request after an `await`, without the frames of its caller.
    if (event.isOwn || event.location === undefined || feature === "http")
      problems.add(`${location}: ${reason}. ${fallbackHint(feature)}`);
    else
      notes.add(`${location}: a library continued after an error: ${reason}`);
  }
  for (const note of notes) console.warn(`note: ${note}`);
  if (problems.size > 0) throw new Error([...problems].join("\n"));
}

/**
 * @param {string} failure of top-level code. A denial may have caused it with an ordinary error, such as ENOENT.
 * @param {BuildEvent[]} events
 * @returns {string} with the last denial, unless it has that already
 */
export function withLastDenial(failure, events) {
  const denial = events.findLast((event) => event.kind === "denial");
  if (denial === undefined || failure.includes(denial.reason)) return failure;
  const { location = "top-level code", reason } = denial;
  return `${failure.trimEnd()}\nnote: ${location}: ${reason}`;
}
