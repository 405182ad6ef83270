/** Decides whether the commands have predicted what Crossplane did. It uses no product code. */
import type { Case } from "./cases.js";
import type { Preview } from "./commands.js";
import {
  deletedObjects,
  type State,
  unmetOutput,
  unmetPlan,
  unmetRequests,
  unwrittenResources,
} from "./differences.js";
import { failureOf, warnedParts } from "./exemptions.js";
import { DAMAGE } from "./exports.js";

/** The result of each command, for each export. */
export type Previews = Record<keyof Case["exports"], Preview[]>;

/** A response, and what Crossplane did with it. */
interface Outcome {
  response: object;
  before: State;
  after: State;
}

export interface Verdict {
  deleted: string[];
  /** Whether Crossplane failed, or the cluster differs from the response. */
  differs: boolean;
  violations: string[];
}

export function evaluate(
  { exports }: Case,
  { complete, damaged }: Previews,
  outcome: Outcome,
): Verdict {
  const { after, before, response } = outcome;
  const deleted = deletedObjects(before, after);
  const hidesState = exports.damaged.some((name) => DAMAGE[name]?.hidesState);
  const labelled = (label: string, { command }: Preview, texts: string[]) =>
    texts.map((text) => `${command}, ${label} export: ${text}`);
  return {
    deleted,
    differs:
      failureOf(after, []) !== null ||
      unmetRequests(response, before, after).length > 0,
    violations: [
      ...complete.flatMap((one) =>
        labelled("complete", one, checkComplete(one, outcome, deleted)),
      ),
      ...damaged.flatMap((one) =>
        labelled("damaged", one, checkDamaged(one, hidesState, deleted)),
      ),
    ],
  };
}

function checkDamaged(
  { code }: Preview,
  hidesState: boolean,
  deleted: string[],
): string[] {
  if (code !== 0) return [];
  if (deleted.length > 0) return [`passed the deletion of ${deleted}`];
  return hidesState ? ["passed, although it cannot tell"] : [];
}

function checkComplete(
  preview: Preview,
  { after, before, response }: Outcome,
  deleted: string[],
): string[] {
  const warned = warnedParts(preview.warnings, response);
  const failure = failureOf(after, warned);
  if (preview.hasFailed) {
    // The commands do not guess what a selector with an unknown field matches.
    const cannotTell =
      preview.code === 2 && /uses a selector that/u.test(preview.stderr);
    return failure || cannotTell ? [] : ["failed, although Crossplane did not"];
  }

  const violations: string[] = [];
  const expectedCode = deleted.length > 0 ? 1 : 0;
  // A planned deletion then happens only after the user has fixed the failure.
  const isPostponed = failure?.stage === "prepare" && deleted.length === 0;
  if (preview.code !== expectedCode && !isPostponed)
    violations.push(
      `exited with ${preview.code} for the deletions [${deleted}]`,
    );
  if (failure?.isPredicted === false)
    return [...violations, `no warning names the cause of: ${failure.message}`];

  const exempt = [...warned, ...(failure?.skipped ?? [])];
  if (isPostponed) exempt.push("plan");
  if (isPostponed || ["reference", "apply"].includes(failure?.stage))
    exempt.push(...unwrittenResources(response, before, after));
  const differences = [
    ...unmetRequests(response, before, after),
    ...unmetOutput(preview, response, after),
    ...unmetPlan(preview, before, after),
  ];
  return [
    ...violations,
    ...differences.filter(
      (text) => !exempt.some((one) => text.startsWith(one)),
    ),
  ];
}
