import { type CompositeResource, textOf } from "../../admission/index.js";
import type { LogFields, Logger } from "../../common/ports.js";
import type { ScannedRequest } from "../request.js";
import type { Explanation } from "./explanation.js";

/** Who wants to know the way of requests. Never throws. */
export interface Explainer {
  wants(request: ScannedRequest, xr: CompositeResource): boolean;
  /** @param logFields whose request it was */
  tell(explanation: Explanation, logFields: LogFields): void;
}

const ANNOTATION = "wasm.fn.crossplane.io/explain";
const ANNOTATION_BYTES = Buffer.from(ANNOTATION);
/** Up to here a search through all bytes is quicker than the way to the annotation. */
const MAX_SEARCHED_BYTES = 16 * 1024;
/** Any tenant can set the annotation. A little more than a second: timers fire early, too. */
const PAUSE_MS = 1_005;
const MAX_STEPS = 10;

/**
 * Logs the way of requests whose composite resource asks for it, one a second at most. The steps of a pipeline
 * come within milliseconds, and only the first would ever be told: those with other modules wait their turn.
 */
export function createExplainLog(logger: Logger): Explainer {
  /** The composite resource that is being told of; null = the last line is a second old. */
  let turn: {
    readonly xr: unknown;
    readonly sources: Set<string | null>;
  } | null = null;
  const waiting: LogFields[] = [];

  function writeNext(): void {
    const fields = waiting.shift();
    if (fields === undefined) {
      turn = null;
      return;
    }
    logger.info(fields, "request explained");
    setTimeout(writeNext, PAUSE_MS).unref();
  }

  return {
    wants: isAnnotated,
    tell(explanation, logFields) {
      const { xr } = logFields;
      const { source } = explanation;
      turn ??= { xr, sources: new Set() };
      const { sources } = turn;
      if (turn.xr !== xr || sources.has(source) || sources.size === MAX_STEPS)
        return;
      sources.add(source);
      waiting.push({ ...logFields, ...explanation });
      if (sources.size === 1) writeNext();
    },
  };
}

function isAnnotated(
  { bytes }: ScannedRequest,
  xr: CompositeResource,
): boolean {
  const { buffer, byteOffset, length } = bytes;
  if (
    length <= MAX_SEARCHED_BYTES &&
    !Buffer.from(buffer, byteOffset, length).includes(ANNOTATION_BYTES)
  )
    return false;
  try {
    return textOf(xr.field(["metadata", "annotations", ANNOTATION])) === "true";
  } catch {
    // Where that matters, the request is refused for it.
    return false;
  }
}
