/** An XR that its XRD stops fails, even if its pipeline is unchanged or was not compared. */
import type { StoppedXr, Unaffected } from "../samples.js";
import { type Finding, notCompared, withNotes } from "./finding.js";

interface Results {
  readonly findings: readonly Finding[];
  readonly unaffected: readonly Unaffected[];
}

export function failStoppedXrs(
  { findings, unaffected }: Results,
  stopped: readonly StoppedXr[],
): Results {
  const reasons = new Map(
    stopped
      .filter(({ exemption }) => exemption === null)
      .map(({ name, reason }) => [name, reason]),
  );
  const existing = new Set(
    findings.filter((one) => !one.isCreation).map(({ name }) => name),
  );
  const compared = findings.map((one) => {
    const reason = one.isCreation ? undefined : reasons.get(one.name);
    return reason === undefined ? one : asFailure(one, reason);
  });
  const others = [...reasons]
    .filter(([name]) => !existing.has(name))
    .map(([name, reason]): Finding => ({
      ...notCompared(name, reason),
      verdict: "fails",
    }));
  return {
    findings: [...compared, ...others],
    unaffected: unaffected.filter(({ name }) => !reasons.has(name)),
  };
}

/** The losses stand, because Crossplane deletes resources before it applies to the XR. */
function asFailure(finding: Finding, reason: string): Finding {
  const noted = withNotes(finding, finding.reason ? [finding.reason] : []);
  return { ...noted, verdict: "fails", reason };
}
