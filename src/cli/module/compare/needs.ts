/** What a comparison lacks. Each request adds its own, and the command names them together. */
import { printable, quoted } from "../../../common/errors.js";
import type { EgressRule } from "../../../common/ports.js";
import type { ResourceReference } from "../../crossplane/xr/identity.js";
import type { Selector, StepCredential } from "../../pipeline/composition.js";
import type { Requirement } from "../../pipeline/requirements.js";

export interface Needs {
  readonly observed?: readonly ResourceReference[];
  readonly connectionSecrets?: boolean;
  readonly required?: readonly Selector[];
  /** The step's credentials whose Secrets no file has. */
  readonly secrets?: readonly StepCredential[];
  /** The step's credentials that the new module's manifest does not list. */
  readonly withheld?: readonly string[];
  /** The credentials of that manifest that the step lacks. */
  readonly undeclared?: readonly string[];
  /** The rules that the manifest lacks for the new module's HTTP requests. */
  readonly egress?: readonly EgressRule[];
  readonly sendsRequests?: boolean;
  /** The capabilities that a step's module requires only in the new pipeline. */
  readonly capabilities?: readonly string[];
}

export interface UnmetRequirement extends Requirement {
  /** A schema has no selector. */
  readonly selector?: Selector | undefined;
}

/** @param selectors those of the required resources, by name */
export function withSelectors(
  requirements: readonly Requirement[],
  selectors: ReadonlyMap<string, Selector>,
): UnmetRequirement[] {
  return requirements.map((one) =>
    one.schemaOf ? one : { ...one, selector: selectors.get(one.name) },
  );
}

/** For example `"limits" (v1 ResourceQuota team-a/compute)` or `the schema "app" (apps/v1 Deployment)`. */
export function requirementText({
  name,
  schemaOf,
  selector,
}: UnmetRequirement): string {
  if (schemaOf !== undefined)
    return `the schema ${quoted(name)} (${printable(`${schemaOf.apiVersion} ${schemaOf.kind}`, 400)})`;
  if (selector === undefined) return quoted(name);
  const { apiVersion, kind } = selector;
  return `${quoted(name)} (${printable(`${apiVersion} ${kind} ${matchText(selector)}`, 400)})`;
}

function matchText({ match, namespace }: Selector): string {
  if (match.kind === "name")
    return namespace === "" ? match.name : `${namespace}/${match.name}`;
  const labels =
    match.kind === "labels" ? `with ${labelSelector(match.labels)} ` : "";
  return `${labels}in ${namespace || "any namespace"}`;
}

export function labelSelector(labels: ReadonlyMap<string, string>): string {
  return [...labels]
    .map((label) => label.join("="))
    .sort()
    .join(",");
}
