/** The inputs that stand in for the cluster's, and so may explain why an XR's result contradicts its export. */
import type { Options } from "../../inputs/options.js";
import type { Finding } from "../../verdict/finding.js";
import { isHarmful } from "../../verdict/verdict.js";

/** The gate cannot tell a wrong stand-in from one that the pull request edits, so these are only notes. */
export function standInNotes(
  findings: readonly Finding[],
  options: Options,
): string[] {
  const isBlockedByExport = findings.some(
    (one) =>
      one.contradictsExport && (one.verdict === "unknown" || isHarmful(one)),
  );
  if (!isBlockedByExport) return [];
  return possibleCauses(options).map(
    (cause) =>
      `the results of some XRs contradict their export, possibly because ${cause}`,
  );
}

function possibleCauses(options: Options): string[] {
  const contextFlags = Object.entries({
    "--context-files": options.contextFiles,
    "--context-values": options.contextValues ?? options.context,
  }).flatMap(([flag, given]) => (given === undefined ? [] : [flag]));
  const causes: string[] = [];
  if (contextFlags.length > 0)
    causes.push(
      `they all get the same context from ${contextFlags.join(" and ")}: if the cluster has several environments, run the function that sets the context with --target instead`,
    );
  // A given context replaces the skipped step, and has the same remedy.
  if (options.skipFunction !== undefined && contextFlags.length === 0)
    causes.push(
      "the pipeline needs a step that --skip-function skips: run its function with --target instead",
    );
  if ((options.requiredResources ?? options.extraResources) !== undefined)
    causes.push(
      "--required-resources differs from the cluster: export every resource that the steps require",
    );
  return causes;
}
