/** Checks for equal responses that prove nothing, because both versions lack what the pod has. */
import type { Feature } from "../../../../common/denials.js";
import { quoted } from "../../../../common/errors.js";
import type { Round } from "../run/rounds.js";
import { SIDES } from "../sides.js";
import { type Finding, isUnchanged, unproven, withNotes } from "./finding.js";

/** What a pod may have, and a server on this machine may lack just as the module does. */
const POD_FEATURES: readonly Feature[] = [
  "files",
  "http",
  "kubernetes",
  "processes",
  "sockets",
];

/**
 * Names the denials and failed HTTP requests after which a module continued.
 * @param isLive false for two modules without a network, which the cluster denies the same things
 */
export function checkDenials(
  finding: Finding,
  round: Round,
  isLive: boolean,
): Finding {
  const problems = SIDES.flatMap((side) => {
    const { code, denials, egressFailures } = round[side];
    // The runtime's own fatal result already names the cause.
    if (code !== null) return [];
    const denied = denials.map(({ feature, reason }) => ({
      text: `the sandbox denied the ${side} module ${quoted(feature)} (${reason})`,
      dependsOnPod: POD_FEATURES.includes(feature),
    }));
    if (denials.some(({ feature }) => feature === "http")) return denied;
    const failed = egressFailures.slice(0, 1).map(({ summary }) => ({
      text: `a request of the ${side} module failed (${summary})`,
      dependsOnPod: true,
    }));
    return [...denied, ...failed];
  });
  const prefix = isUnchanged(finding) ? "" : "likely cause: ";
  const noted = withNotes(
    finding,
    problems.map(({ text }) => prefix + text),
  );
  const blind = problems.find(({ dependsOnPod }) => isLive && dependsOnPod);
  return blind === undefined
    ? noted
    : unproven(
        noted,
        `${blind.text}, and outside its pod, the other version may fail in the same way`,
      );
}
