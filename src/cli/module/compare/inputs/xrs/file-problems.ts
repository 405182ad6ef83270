/** Finds the files whose effect on their exported XR cannot be planned. */
import { pathText } from "../../../../crossplane/overrides.js";
import { storedUid } from "../../../../crossplane/kinds.js";
import { isDeleting } from "../../../../crossplane/xr/deletion.js";
import { storedReferences } from "../../../../crossplane/xr/identity.js";
import type { FoundXr } from "../../../../crossplane/xr/own-fields.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import { appliedTo } from "./applied-xr.js";
import { type GivenXr, quietlyDefined } from "./changed-xr.js";
import { editsBelow } from "./field-edits.js";

/** Returns why an XR is inconclusive, with the remedy, or null. */
export function fileProblem(
  given: GivenXr,
  definition: KubernetesObject | null,
): string | null {
  const { deployed, replaced, xr } = given;
  if (replaced === undefined || storedUid(xr.object) !== "") return null;
  if (deployed === undefined)
    return "--deployed-xrs lacks its file, so what the pull request removes is unknown: check that option's paths, or, to adopt the XR into Git, pass its file there too";
  if (isDeleting(replaced.object)) return null;

  const applied = { ...given, xr: appliedTo(replaced, deployed, xr) };
  if (dropsReference({ ...given, xr: replaced }, applied)) {
    const remedy = given.isLegacy ? "`spec`" : "`crossplane: {}` in its spec";
    return `applying its file deletes entries of resourceRefs, so Crossplane would lose track of those resources: keep ${remedy}. If Git had resourceRefs, run kubectl apply set-last-applied with a file that lacks them, and pass that in --deployed-xrs too`;
  }
  const serverSide = { ...given, xr: appliedTo(replaced, deployed, xr, true) };
  const [edit] = editsBelow(
    [],
    quietlyDefined(applied, definition).xr.object,
    quietlyDefined(serverSide, definition).xr.object,
  );
  if (edit === undefined) return null;
  const orDefault =
    definition === null ? ", or pass --xrd if that value is a default" : "";
  return `its file has a null for ${pathText(edit.path)}, whose value kubectl apply keeps and a server-side apply removes: set or omit that field${orDefault}`;
}

function dropsReference(before: FoundXr, after: FoundXr): boolean {
  const keysOf = (found: FoundXr) =>
    new Set(storedReferences(found)?.map((one) => JSON.stringify(one)));
  return !keysOf(before).isSubsetOf(keysOf(after));
}
