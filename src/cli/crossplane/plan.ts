/** What Crossplane does with an XR's composed resources after a pipeline has run. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, listed, quoted } from "../../common/errors.js";
import type { Print } from "../common/exit-code.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty, textOrEmpty } from "../files/fields.js";
import { RenderError } from "./error.js";
import { isSameKind } from "./kinds.js";
import { compare } from "../pipeline/requirements.js";

const ACTIONS = ["create", "keep", "leave behind", "delete"] as const;

export interface PlanEntry {
  readonly action: (typeof ACTIONS)[number];
  /** The resource's name in the pipeline. */
  readonly name: string;
  /** The desired resource for `create`, and otherwise the observed one. */
  readonly resource: JsonObject;
}

/** Composed resources by their names in the pipeline. */
export type ResourcesByName = ReadonlyMap<string, JsonObject>;

/** Returns one entry for each affected object, with the deletions last. */
export function planOf(
  observed: ResourcesByName,
  desired: ResourcesByName,
): PlanEntry[] {
  const entries: PlanEntry[] = [];
  for (const [name, resource] of observed) {
    const wanted = desired.get(name);
    if (wanted === undefined)
      entries.push({ action: "delete", name, resource });
    else if (isSameKind(wanted, resource))
      entries.push({ action: "keep", name, resource });
    else entries.push({ action: "leave behind", name, resource });
  }
  for (const [name, resource] of desired) {
    const existing = observed.get(name);
    if (existing === undefined || !isSameKind(existing, resource))
      entries.push({ action: "create", name, resource });
  }
  return entries.sort(
    (a, b) =>
      ACTIONS.indexOf(a.action) - ACTIONS.indexOf(b.action) ||
      compare(a.name, b.name),
  );
}

/**
 * Prints a line for each entry, and a summary.
 * @param whyDeleted explains why a resource is not in the desired state
 */
export function printPlan(
  plan: readonly PlanEntry[],
  whyDeleted: (name: string) => string,
  print: Print,
): void {
  for (const entry of plan) {
    const { action, name, resource } = entry;
    const line = `plan: ${action} ${describeEntry(entry)}`;
    if (action === "delete")
      print(`${line}: ${whyDeleted(name)}${externalResourceNote(resource)}`);
    else if (action === "leave behind")
      print(`${line}: the desired resource is of another kind`);
    else print(line);
  }
  const counts = ACTIONS.flatMap((action) => {
    const { length } = plan.filter((entry) => entry.action === action);
    return length === 0 ? [] : [`${action} ${length}`];
  });
  print(`plan: Crossplane would ${counts.join(", ") || "compose nothing"}`);
}

/**
 * Implements `--fail-on-delete`.
 * @throws RenderError resource-deleted
 */
export function refuseDeletions(plan: readonly PlanEntry[]): void {
  const deleted = plan
    .filter(({ action }) => action === "delete")
    .map(describeEntry);
  if (deleted.length === 0) return;
  throw new RenderError(
    "resource-deleted",
    `--fail-on-delete: Crossplane would delete ${listed(deleted)}`,
  );
}

/** The error for `--fail-on-delete` without resources to check, as after a failed export. */
export function nothingObservedError(): FileError {
  return new FileError(
    "file-invalid",
    "--fail-on-delete: expected the XR's composed resources in --observed-resources, got none",
  );
}

/** The resource's name in the pipeline, then its kind and its own name. */
export function describeEntry({ name, resource }: PlanEntry): string {
  return `${quoted(name)} (${describeResource(resource)})`;
}

/** As `describeResource`, for an owner reference or a resource reference. */
export function describeReference(reference: JsonObject): string {
  return describeResource({
    kind: reference["kind"] ?? "",
    metadata: reference,
  });
}

/** For example `ConfigMap team-a/settings`, escaped. */
export function describeResource({ kind, metadata }: JsonObject): string {
  const { name, namespace } = objectOrEmpty(metadata);
  const path = [namespace, name].map(textOrEmpty).filter(Boolean).join("/");
  const label = textOrEmpty(name) === "" ? "" : ` ${path}`;
  return escaped(textOrEmpty(kind) + label, 600);
}

/** A managed resource's policies can keep the provider from deleting the external resource. */
function externalResourceNote({ spec }: JsonObject): string {
  const { deletionPolicy, managementPolicies } = objectOrEmpty(spec);
  const policies = Array.isArray(managementPolicies)
    ? managementPolicies
    : ["*"];
  const isDeleted =
    policies.includes("Delete") ||
    (policies.includes("*") && deletionPolicy !== "Orphan");
  return isDeleted ? "" : "; its policy keeps the external resource";
}
