/** The warnings, the plan and the CI checks that `render` and `module run` print after a pipeline. */
import { type Command, InvalidArgumentError } from "commander";

import { listed, quoted } from "../../common/errors.js";
import {
  type Diagnostics,
  WARNING_CODES,
  type WarningCode,
} from "../common/diagnostics.js";
import type { Print } from "../common/exit-code.js";
import { consequenceText, isNested } from "../crossplane/consequences.js";
import { RenderError } from "../crossplane/error.js";
import {
  ACTIONS,
  describeEntry,
  observedResources,
  type PlanEntry,
  planOf,
  planWarnings,
} from "../crossplane/plan.js";
import type {
  PipelineOutput,
  Reconcile,
  ResourcesByName,
} from "../crossplane/reconcile.js";
import { warnAboutComposite } from "../crossplane/warnings/composite.js";
import { warnAboutResources } from "../crossplane/warnings/resources.js";
import { warnAboutResponses } from "../crossplane/warnings/responses.js";
import { isDeleting } from "../crossplane/xr/deletion.js";
import { storedReferences } from "../crossplane/xr/identity.js";
import { FileError } from "../files/error.js";
import {
  crdsOption,
  type KindOptions,
  type KnownKinds,
} from "./known-kinds.js";
import {
  hasFlagFor,
  hasObserved,
  type RequestOptions,
} from "./request-options.js";
import {
  type Requirement,
  requirementKind,
  supplyingFlags,
} from "./requirements.js";

export interface PreviewOptions extends RequestOptions, KindOptions {
  readonly failOnDelete?: true;
  readonly failOnWarning?: true;
  readonly allowWarning?: readonly WarningCode[];
}

/** A completed pipeline. */
export interface Preview {
  readonly reconcile: Reconcile;
  readonly output: PipelineOutput;
  /** The desired resources as Crossplane sends them to the API server. */
  readonly sent: ResourcesByName;
  readonly kinds: KnownKinds;
  /** The requirements that nothing in the files matched. */
  readonly unmet: readonly Requirement[];
  /** Explains why a resource is not in the desired state. */
  readonly whyDeleted: (name: string) => string;
}

export function addPreviewOptions(command: Command): Command {
  return command
    .addOption(crdsOption())
    .option(
      "--fail-on-delete",
      "exit with 1 if Crossplane would delete an observed resource, and with 2 if the files cannot tell; redacts secrets in the output",
    )
    .option("--fail-on-warning", "exit with 1 if there is a warning")
    .option(
      "--allow-warning <code>",
      "exempt a warning code from --fail-on-warning; repeatable",
      appendWarningCode,
    );
}

/**
 * Prints the warnings, and the plan if there are observed resources. Enforces `--fail-on-delete`.
 * @throws RenderError resource-deleted; FileError file-invalid if the plan may be wrong
 */
export function reportPreview(
  preview: Preview,
  options: PreviewOptions,
  diagnostics: Diagnostics,
  print: Print,
): void {
  const { kinds, output, reconcile, sent } = preview;
  warnAboutResponses(output, reconcile, kinds, diagnostics);
  warnAboutComposite(output.desired.composite, reconcile, diagnostics);
  warnAboutResources(output.desired, sent, reconcile, kinds, diagnostics);
  kinds.reportUnchecked(diagnostics);
  // An Operation deletes nothing.
  if (reconcile.isOperation) return;

  if (isDeleting(reconcile.xr.object) && sent.size > 0)
    diagnostics.note(
      `the XR is being deleted with deletionPolicy: Pipeline, and remains until the pipeline stops returning ${listed([...sent.keys()].map((name) => quoted(name)))}`,
    );

  const plan = planOf(observedResources(reconcile), sent);
  planWarnings(plan, reconcile).forEach(diagnostics.warn);
  if (reconcile.observed.size > 0 || hasObserved(options))
    printPlan(plan, preview.whyDeleted, print);
  if (options.failOnDelete)
    enforceFailOnDelete(
      plan,
      reconcile,
      preview.unmet.filter((one) => !hasFlagFor(requirementKind(one), options)),
    );
}

/** @throws RenderError warning-found */
export function enforceFailOnWarning(
  { codes }: Diagnostics,
  { allowWarning = [], failOnWarning }: PreviewOptions,
): void {
  const failing = [...codes].filter((code) => !allowWarning.includes(code));
  if (!failOnWarning || failing.length === 0) return;
  throw new RenderError(
    "warning-found",
    `--fail-on-warning: expected no warnings, got ${listed(failing, WARNING_CODES.length)}`,
  );
}

/** @throws FileError file-invalid if `--fail-on-delete` has no export to check */
export function requireObserved(options: PreviewOptions): void {
  if (options.failOnDelete && !hasObserved(options))
    throw nothingObservedError();
}

/** The error for `--fail-on-delete` without resources to check, as after a failed export. */
export function nothingObservedError(): FileError {
  return new FileError(
    "file-invalid",
    "--fail-on-delete: expected the XR's composed resources in --observed-resources, got none",
  );
}

/** @param unknown the requirements whose resources may exist in the cluster */
function enforceFailOnDelete(
  plan: readonly PlanEntry[],
  reconcile: Reconcile,
  unknown: readonly Requirement[],
): void {
  const { gaps, observed } = reconcile;
  const deleted = plan.filter(({ action }) => action === "delete");
  // A function that gets other data may omit a resource that it returns in the cluster.
  const requestGap = gaps.find(({ altersRequest }) => altersRequest);
  if (deleted.length > 0 && requestGap === undefined)
    throw new RenderError(
      "resource-deleted",
      `--fail-on-delete: Crossplane would delete ${listed(deleted.map(describeEntry))}`,
    );
  const gap = requestGap ?? gaps[0];
  if (gap !== undefined) throw inconclusiveError(gap.message);
  if (unknown.length > 0)
    throw inconclusiveError(
      `the pipeline requires ${listed(unknown.map(({ name }) => quoted(name)))}, which the files lack: pass ${supplyingFlags(unknown)}, even if the cluster has no match`,
    );
  if (observed.size === 0 && storedReferences(reconcile) === null)
    throw nothingObservedError();
}

function inconclusiveError(reason: string): FileError {
  return new FileError(
    "file-invalid",
    `--fail-on-delete: cannot tell what Crossplane would delete: ${reason}`,
  );
}

function printPlan(
  plan: readonly PlanEntry[],
  whyDeleted: Preview["whyDeleted"],
  print: Print,
): void {
  for (const entry of plan) {
    const cause = entry.action === "delete" ? whyDeleted(entry.name) : null;
    const detail = [cause, consequenceText(entry.consequence)]
      .filter(Boolean)
      .join("; ");
    print(
      `plan: ${entry.action} ${describeEntry(entry)}${detail && `: ${detail}`}`,
    );
  }
  const counts = ACTIONS.flatMap((action) => {
    const { length } = plan.filter((entry) => entry.action === action);
    return length === 0 ? [] : [`${action} ${length}`];
  });
  const deletesNested = plan.some(
    ({ action, resource }) => action === "delete" && isNested(resource),
  );
  print(
    `plan: Crossplane would ${counts.join(", ") || "compose nothing"}${deletesNested ? ", and also delete the resources of nested XRs" : ""}`,
  );
}

function appendWarningCode(
  text: string,
  previous: readonly WarningCode[] = [],
): WarningCode[] {
  const code = WARNING_CODES.find((one) => one === text);
  if (code !== undefined) return [...previous, code];
  throw new InvalidArgumentError(
    `expected one of ${WARNING_CODES.join(", ")}, got ${quoted(text)}`,
  );
}
