/**
 * Sends the warm-up request to the function, and keeps the memory that it leaves, so that calls do not repeat the work
 * that libraries do on first use. That must not change a result, so any doubt discards the warm-up.
 */
import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";

import { projectVariables } from "../build-events.js";
import { refuseLocalDataFiles } from "../checks/local-files.js";
import { engineOf, withMemory, withStateOf } from "../sections.js";
import { call, compile } from "./instance.js";
import { loadMessages } from "./messages.js";
import { probesFor, readRequest, WARM_UP_FILE } from "./requests.js";

/** @import { LineTable } from "../stack.js" */
/** @import { Outcome } from "./instance.js" */
/** @import { Request } from "./requests.js" */

/** Some libraries prepare a faster path in their second call. */
const CALLS = 3;
/** Both are fixed, so that the module is reproducible. They differ in each field, and any real call is between them. */
const WARM_UP_TIME = new Date("2001-02-03T04:05:06.007Z");
const PROBE_TIME = new Date("2099-11-25T17:38:49.512Z");
/** Every run starts with this memory, which counts against its limit. */
const MAX_GROWTH_MIB = 16;
const MAX_REASON_LENGTH = 500;

/**
 * @param {Uint8Array} component
 * @param {LineTable} table
 * @returns {Promise<{ component: Uint8Array, warmUp: "none" | "used" | "discarded" }>}
 * @throws {Error} if the request's file is invalid
 */
export async function applyWarmUp(component, table) {
  if (!existsSync(WARM_UP_FILE)) return { component, warmUp: "none" };
  const request = readRequest();
  const engine = engineOf(component);
  try {
    refuseLocalDataFiles([{ source: "the module", file: WARM_UP_FILE }]);
    const memory = await warmMemory(engine, request, table);
    console.warn(
      `note: warmed up with ${WARM_UP_FILE}, whose values are published with the module`,
    );
    return {
      component: withStateOf(component, withMemory(engine, memory)),
      warmUp: "used",
    };
  } catch (error) {
    const reason = String(Object(error).message)
      .replace(/[\s\p{Cc}]+/gu, " ")
      .slice(0, MAX_REASON_LENGTH);
    console.warn(
      `warning: ${WARM_UP_FILE}: discarded the warm-up, because ${reason}`,
    );
    return { component, warmUp: "discarded" };
  }
}

/**
 * @param {Uint8Array} engine
 * @param {Request} request
 * @param {LineTable} table
 * @returns {Promise<Uint8Array>}
 * @throws {Error} with the reason to discard it
 */
async function warmMemory(engine, request, table) {
  if (Object.keys(request["credentials"] ?? {}).length > 0)
    throw new Error("it has credentials, which must not be published");
  const { encode, fatalMessage } = await loadMessages();
  const start = compile(engine);
  const host = start(WARM_UP_TIME);
  const maxBytes = host.memory.length + MAX_GROWTH_MIB * 2 ** 20;
  /** @type {Set<string>} Those of libraries. */
  const variables = new Set();
  for (let count = 0; count < CALLS; count++) {
    const { response, failure, reads } = call(host, encode(request));
    refuseStepSettings(reads, table);
    for (const read of reads)
      if (read.kind === "variable") variables.add(read.name);
    if (response === undefined) discard(failure);
    const fatal = fatalMessage(response);
    if (fatal !== undefined) discard(`returns a fatal result: ${fatal}`);
    if (host.usedRandom) discard("uses random values");
    if (host.timers.size > 0) discard("leaves a timer running");
    if (host.memory.length > maxBytes)
      discard(
        `would start each run with over ${MAX_GROWTH_MIB} MiB more memory`,
      );
  }

  const { memory } = host;
  /** @type {(description: string, probe: Request, names?: string[]) => void} */
  const check = (description, probe, names) => {
    const encoded = encode(probe);
    const cold = call(start(PROBE_TIME), encoded, names);
    const warm = call(start(PROBE_TIME, memory), encoded, names);
    compare(cold, warm, description);
  };
  for (const [description, probe] of probesFor(request))
    check(description, probe);
  for (const name of variables)
    check(`a step that sets ${name}`, request, [name]);
  return memory;
}

/**
 * A server may rightly store what it derives from these, and a probe cannot guess the values that would reveal it.
 *
 * @param {Outcome["reads"]} reads
 * @param {LineTable} table
 * @returns {void}
 */
function refuseStepSettings(reads, table) {
  for (const [name, location] of projectVariables(reads, table))
    discard(
      name === "*"
        ? `or one of its libraries reads all of process.env (${location})`
        : `uses process.env.${name} (${location}), which a step may set`,
    );
  if (
    reads.some((read) => read.kind === "field" && read.name === "credentials")
  )
    discard("reads the request's credentials");
}

/**
 * @param {Outcome} cold
 * @param {Outcome} warm
 * @param {string} description of their request
 * @returns {void}
 */
function compare(
  { reads: coldReads, ...cold },
  { reads: warmReads, ...warm },
  description,
) {
  const skipped = coldReads.find(
    (read, index) => !isDeepStrictEqual(read, warmReads[index]),
  );
  if (skipped?.kind === "variable")
    discard(`reads process.env.${skipped.name} only in its first call`);
  if (skipped?.kind === "clock")
    discard(`reads the clock only in its first call (${skipped.location})`);
  if (skipped?.kind === "field")
    discard(`reads request.${skipped.name} only in its first call`);
  if (!isDeepStrictEqual(cold, warm))
    discard(`then responds differently to ${description}`);
}

/**
 * @param {string | undefined} behavior
 * @returns {never}
 */
function discard(behavior) {
  throw new Error(`the function ${behavior}`);
}
