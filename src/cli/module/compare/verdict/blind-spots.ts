/** Checks for equal responses that prove nothing, because both versions lack what the pod has. */
import type { Feature } from "../../../../common/denials.js";
import { listed, quoted } from "../../../../common/errors.js";
import { isDeleting } from "../../../crossplane/xr/deletion.js";
import { heldNote } from "../inputs/xrs/unaffected.js";
import type { Round } from "../run/rounds.js";
import type { Sample } from "../samples.js";
import { SIDES } from "../sides.js";
import {
  type Finding,
  hasFailure,
  isUnchanged,
  notCompared,
  unproven,
  withNotes,
} from "./finding.js";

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

/** Names the existing resources that neither version returns. In the cluster, some step does. */
export async function checkExistingResources(
  finding: Finding,
  round: Round,
  { heldReason, laterSteps }: Sample,
): Promise<Finding> {
  const omitted = omittedResources(round);
  if (omitted.length === 0) return finding;
  const { absent, reason, unknown } =
    laterSteps === undefined
      ? { absent: [], reason: "", unknown: omitted }
      : await laterSteps.check(omitted, round.old.response);
  const describe = (names: readonly string[]) =>
    `neither version returns the existing ${names.length === 1 ? "resource" : "resources"} ${listed(names.map((name) => quoted(name)))}`;
  const notes =
    unknown.length === 0
      ? []
      : [`${describe(unknown)}, which another step must compose`];
  if (absent.length === 0) return withNotes(finding, notes);
  const problem = `${describe(absent)}, and ${reason}`;
  if (heldReason !== undefined)
    return withNotes(finding, [heldNote(heldReason, problem), ...notes]);
  return withNotes(unproven(withNotes(finding, [problem]), problem), notes);
}

function omittedResources(round: Round): string[] {
  const isWaiting = SIDES.some((side) => round[side].unmet.length > 0);
  if (isWaiting || hasFailure(round)) return [];
  // The pipeline of a deleted XR is meant to omit its resources.
  if (isDeleting(round.observed?.composite?.resource ?? {})) return [];
  const isReturned = (name: string) =>
    SIDES.some((side) =>
      Object.hasOwn(round[side].response.desired?.resources ?? {}, name),
    );
  return Object.entries(round.observed?.resources ?? {})
    .filter(
      ([, { resource }]) => resource !== undefined && !isDeleting(resource),
    )
    .map(([name]) => name)
    .filter((name) => !isReturned(name))
    .sort();
}

/**
 * An equal failure is a result only if the same step succeeds for another request.
 * @param findings one for each sample
 */
export function checkFailures(
  findings: readonly Finding[],
  samples: readonly Sample[],
): Finding[] {
  const failsWithBoth = (one: Finding) =>
    isUnchanged(one) && typeof one.failure === "string";
  const evaluated = new Set(
    findings.flatMap((one, at) =>
      failsWithBoth(one) ? [] : [samples[at]?.stepKey],
    ),
  );
  return findings.map((finding, at) => {
    if (evaluated.has(samples[at]?.stepKey)) return finding;
    const { failure, isCreation, name, notes, step } = finding;
    const reason = `both fail for every request, so nothing was composed: ${failure ?? ""}`;
    return { ...notCompared(name, reason), isCreation, notes, step };
  });
}
