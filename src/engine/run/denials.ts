/** Collects a run's denials: those that its adapter reported, and those that the host saw. */
import { type Denial, type Feature, isFeature } from "../../common/denials.js";
import type { ReportedDenial } from "../native.js";
import { type MeasuredReport, memoryReason } from "./javascript-failures.js";

/** @param outOfMemory the reason of a memory denial, which names the run's limit */
export function denialsOf(
  report: MeasuredReport,
  outOfMemory: string,
): Denial[] {
  const denials = report.reportedDenials.map((reported) =>
    fromAdapter(reported, memoryReason(report, outOfMemory)),
  );
  const add = (feature: Feature, reason: string, summary = reason): void => {
    if (denials.some((denial) => denial.feature === feature)) return;
    // Only the module knows whether its allocator can recover from a refused growth.
    const isStrict =
      feature !== "memory" ||
      report.strictFeatures.split(",").includes(feature);
    denials.push({ feature, reason, summary, isStrict });
  };

  if (report.memoryDenials > 0) add("memory", outOfMemory);
  if (report.tmpDenial !== undefined) add("files", report.tmpDenial);
  const request = report.egressFailures.find(({ isDenial }) => isDenial);
  if (request !== undefined) {
    const { afterRedirect, error, summary } = request;
    add(
      "http",
      // A redirect target can be signed, internal or different on every call.
      `an HTTP request failed: ${afterRedirect ? summary : error}`,
      `an HTTP request failed: ${summary}`,
    );
  }
  return denials;
}

function fromAdapter(reported: ReportedDenial, outOfMemory: string): Denial {
  // A newer adapter may know more features. Its denial must still fail the call.
  const feature = isFeature(reported.feature) ? reported.feature : "apis";
  if (feature === "memory")
    return {
      feature,
      reason: outOfMemory,
      summary: outOfMemory,
      isStrict: true,
    };
  return {
    feature,
    reason: reported.reason,
    summary: `the sandbox denied a use of ${feature}, for a reason that is in the runtime's log`,
    isStrict: true,
  };
}
