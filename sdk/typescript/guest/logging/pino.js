/** Runs the Node.js version of the project's pino. The browser version ignores `redact` and most other options. */
import { adaptMultistream, destination, transport } from "./pino-streams.js";

/** @import { DestinationStream, Logger, LoggerOptions } from "pino" */
/** @typedef {typeof import("pino")} Pino */

const NS_PER_MS = 1_000_000n;

/**
 * @param {() => Pino} load runs pino's top-level code
 * @returns {unknown} the package's exports
 */
export function adaptPino(load) {
  // The time of the build must not enter the snapshot.
  const original = withNodeGlobals(0, load);
  const { multistream, stdTimeFunctions } = original;
  const { epochTime, isoTimeNano } = stdTimeFunctions;
  if (isoTimeNano !== undefined)
    stdTimeFunctions.isoTimeNano = () =>
      withNodeGlobals(Date.now(), isoTimeNano);

  /**
   * @param {any} first the options, or the destination
   * @param {DestinationStream | string} [stream]
   * @returns {Logger}
   */
  function pino(first = {}, stream = undefined) {
    if (typeof first === "string" || first.writable || first._writableState)
      return pino({}, first);
    const { transport: targets, ...options } = /** @type {LoggerOptions} */ (
      first
    );
    // Variables are unset in top-level code, and pino rejects an undefined level.
    if (options.level === undefined) delete options.level;
    if (targets) stream = transport(targets, multistream, options.customLevels);
    if (!stream || typeof stream === "string") stream = destination(stream);

    // pino formats one timestamp to measure its key, which would read the clock in top-level code.
    let isCreated = false;
    const { timestamp } = { timestamp: true, ...options };
    const time = typeof timestamp === "function" ? timestamp : epochTime;
    if (timestamp) options.timestamp = () => (isCreated ? time() : ',"time":');
    const logger = original(options, stream);
    isCreated = true;
    return logger;
  }

  return Object.assign(pino, original, {
    default: pino,
    pino,
    destination,
    multistream: adaptMultistream(multistream),
    transport: (/** @type {object} */ options) =>
      transport(options, multistream),
  });
}

/**
 * Only pino may see these members of `process`, because other libraries detect Node.js by them.
 *
 * @template Result
 * @param {number} nowMs
 * @param {() => Result} call
 * @returns {Result}
 */
function withNodeGlobals(nowMs, call) {
  const { process } = globalThis;
  const { now } = Date;
  Date.now = () => nowMs;
  Reflect.set(globalThis, "process", {
    env: {},
    // From this version, pino quotes strings with JSON.stringify instead of a loop.
    versions: { node: "25" },
    hrtime: { bigint: () => BigInt(nowMs) * NS_PER_MS },
  });
  try {
    return call();
  } finally {
    Date.now = now;
    globalThis.process = process;
  }
}
