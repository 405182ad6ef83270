import { type CompositeResource, textOf } from "../../admission/index.js";
import type { LogFields, Logger } from "../../common/ports.js";
import type { ScannedRequest } from "../request/request.js";
import type { Explanation } from "./explanation.js";

/** Selects the requests to trace, and receives their explanations. Never throws. */
export interface Explainer {
  shouldExplain(request: ScannedRequest, xr: CompositeResource): boolean;
  /** @param logFields identify the request */
  report(explanation: Explanation, logFields: LogFields): void;
}

const ANNOTATION = "wasm.fn.crossplane.io/explain";
const ANNOTATION_BYTES = Buffer.from(ANNOTATION);
/** Up to this request size, a byte search for the annotation is faster than a field lookup. */
const MAX_SEARCHED_BYTES = 16 * 1024;
/**
 * Rate limit, because any tenant can set the annotation. Slightly over 1 s, because timers can fire
 * early.
 */
const LOG_INTERVAL_MS = 1_005;
const MAX_STEPS = 10;

/**
 * Logs the explanation of requests whose XR has the explain annotation, at most one per second. The
 * steps of a pipeline arrive within milliseconds of each other, so the same XR's steps that use
 * other modules are queued. Otherwise only the first step would ever be logged.
 */
export function createExplainLog(logger: Logger): Explainer {
  /** The XR whose steps are being logged; null = the last line is at least a second old. */
  let current: {
    readonly xr: unknown;
    readonly sources: Set<string | null>;
  } | null = null;
  const waiting: LogFields[] = [];

  function writeNext(): void {
    const fields = waiting.shift();
    if (fields === undefined) {
      current = null;
      return;
    }
    logger.info(fields, "request explained");
    setTimeout(writeNext, LOG_INTERVAL_MS).unref();
  }

  return {
    shouldExplain: isAnnotated,
    report(explanation, logFields) {
      const { xr } = logFields;
      const { source } = explanation;
      current ??= { xr, sources: new Set() };
      const { sources } = current;
      if (
        current.xr !== xr ||
        sources.has(source) ||
        sources.size === MAX_STEPS
      )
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
    // Safe to ignore: if the step needs the XR's metadata, the same error fails the request there.
    return false;
  }
}
