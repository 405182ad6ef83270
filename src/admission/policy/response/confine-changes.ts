/** Applies the default for tenants to the changes that a response makes to the desired state. */
import { quoted } from "../../../common/errors.js";
import { actions, type ComposeResourceRequest } from "../../cedar/actions.js";
import type { CompiledPolicy } from "../../cedar/policy.js";
import { AdmissionError } from "../../error.js";
import {
  isConfined,
  isOtherNamespace,
  mayLabelOrRemove,
} from "../confinement/confinement.js";
import { namespaceRemedy, type RefusedObject } from "../confinement/refusal.js";
import type { Confinement } from "../response-layer.js";
import { type CheckedCall, confine } from "./check-items.js";
import type { ChangeReader, DesiredChange } from "./desired-change.js";

const action = "composeResource";

/** How the check of the layers builds its authorization requests. */
interface Requests {
  /** Builds one with the attributes that a policy reads. */
  readonly request: (
    change: DesiredChange,
    policy: CompiledPolicy,
  ) => ComposeResourceRequest;
  readonly endsTurn: () => boolean;
}

/** @throws AdmissionError compose-refused */
export async function confineChanges(
  call: CheckedCall,
  changes: readonly DesiredChange[],
  reader: ChangeReader,
  requests: Requests,
): Promise<void> {
  const { confinement } = call.layers;
  if (confinement === null) return;
  const added = new Set(
    changes.filter(({ change }) => change === "add").map(({ name }) => name),
  );
  // Crossplane keeps an observed object's name when its kind changes. A module that replaces an earlier
  // resource for one reconcile would therefore choose that resource's name from then on.
  const writesBody = (change: DesiredChange) =>
    change.change === "remove"
      ? added.has(change.name) && change.replacedBy === undefined
      : !reader.changesOnlyLabels(change);
  const confined = changes.filter((change) =>
    isConfined(confinement, outlineOf(change), () => writesBody(change)),
  );
  const tenantNamespace = call.step.namespace();
  await confine(call, confined, {
    action,
    ...requests,
    describe: (change, object) =>
      `composed ${actions[action].describe(outlineOf(change))}${otherNamespaceText(object)}`,
    objectOf: (change) =>
      refusedObject(change, reader, confinement, tenantNamespace),
  });
}

/**
 * Refuses a module's own `spec` in a cluster-scoped XR. Crossplane never stores it, but if the API server
 * rejects the status, it reads whatever that `claimRef` names, and blocks a worker for a kind that it may not
 * list. No `permit` lifts this, so it comes before the layers.
 * @throws AdmissionError compose-refused
 */
export function confineSpec(
  { module, layers: { confinement } }: CheckedCall,
  changes: readonly DesiredChange[],
  reader: ChangeReader,
): void {
  if (confinement === null || confinement.scope === "namespaced") return;
  const changesXr = changes.some(({ name }) => name === null);
  if (!changesXr || !reader.hasOwnSpec(confinement.hasProfile)) return;
  throw new AdmissionError(
    "compose-refused",
    `module ${module} changed the spec of the composite resource, which no policy can permit (${action}): Crossplane stores only the status, so omit the spec, or return it exactly as received`,
  );
}

/** Extends a layer's refusal of a resource that lacks a namespace; otherwise "". */
export function forgottenNamespaceHint(
  change: DesiredChange,
  reader: ChangeReader,
  confinement: Confinement | null,
): string {
  return confinement && lacksNamespace(change, reader, confinement)
    ? `; ${namespaceRemedy(change.object.kind ?? "")}`
    : "";
}

function refusedObject(
  change: DesiredChange,
  reader: ChangeReader,
  confinement: Confinement,
  tenantNamespace: string,
): RefusedObject {
  const { kind, namespace } = change.object;
  const isPartlyAllowed = mayLabelOrRemove(confinement);
  const isEdit = change.change === "modify" && change.through === undefined;
  const object = {
    kind: kind ?? "",
    namespace,
    change: change.change,
    // Under the profile, only an earlier step can have put a resource into another namespace.
    isOutside:
      !confinement.hasProfile && isOtherNamespace(namespace, tenantNamespace),
    lacksNamespace: () => lacksNamespace(change, reader, confinement),
    isReplaced: isPartlyAllowed && change.change === "remove",
    editedField:
      isPartlyAllowed && isEdit ? () => reader.editedField(change) : undefined,
  };
  // Crossplane sends the module the connection Secret, whoever owns it.
  const stated = reader.newSecretNamespace(change);
  if (stated === null) return object;
  // Server-side apply merges a lone name with the namespace that Crossplane gave a cluster-scoped object.
  const isSecretOutside =
    stated === "" ? namespace === "" : stated !== tenantNamespace;
  return isSecretOutside
    ? { ...object, isOutside: true, otherSecretNamespace: stated }
    : object;
}

/** Whether the module could have given a resource a namespace, and it has none. */
function lacksNamespace(
  change: DesiredChange,
  reader: ChangeReader,
  { hasProfile }: Confinement,
): boolean {
  const { name, object, through } = change;
  if (name === null || through !== undefined || object.namespace !== "")
    return false;
  if (change.change !== "modify") return change.change === "add";
  return !hasProfile && !reader.changesOnlyLabels(change);
}

function otherNamespaceText({
  isOutside,
  namespace,
  otherSecretNamespace,
}: RefusedObject): string {
  if (otherSecretNamespace === "")
    return " with a connection Secret whose namespace it does not state";
  if (otherSecretNamespace !== undefined)
    return ` with a connection Secret in namespace ${quoted(otherSecretNamespace, 253)}`;
  return isOutside ? ` in namespace ${quoted(namespace, 253)}` : "";
}

/** Builds a `composeResource` request without the object's identity. */
function outlineOf({
  change,
  name,
  object,
}: DesiredChange): ComposeResourceRequest {
  return {
    action,
    kind: object.kind ?? "",
    change,
    name: name ?? "",
    target: name === null ? "composite" : "composed",
  };
}
