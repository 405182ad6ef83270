/** Separates the differences between two responses that have no effect in a cluster. */
import { isDeepStrictEqual } from "node:util";

import { listed } from "../../../../common/errors.js";
import type { RunFunctionRequest } from "../../../../gen/run_function_pb.js";
import {
  crossplaneOverrides,
  pathText,
  serverOverrides,
} from "../../../crossplane/overrides.js";
import type { XrStyle } from "../../../crossplane/xr/own-fields.js";
import { SYSTEM_CONDITIONS } from "../../../crossplane/xr/conditions.js";
import {
  CONNECTION_DETAILS,
  type Difference,
  type FieldLocation,
  READY,
  fieldLabel,
} from "./differences.js";

type Observed = RunFunctionRequest["observed"];

export interface EffectiveChanges {
  readonly differences: readonly Difference[];
  /** About the differences that were removed. */
  readonly notes: readonly string[];
}

/**
 * Removes the differences that Crossplane or the API server ignores. A later step may still read
 * those fields, so they become a note.
 */
export function effectiveChanges(
  all: readonly Difference[],
  observed: Observed,
  style: XrStyle,
): EffectiveChanges {
  const differences: Difference[] = [];
  const ignored: string[] = [];
  for (const one of all) {
    if (isIgnored(one, observed, style)) ignored.push(fieldLabel(one));
    else if (!isEmptyMetadata(one)) differences.push(one);
  }
  const note = `Crossplane ignores the change of ${listed(ignored, 5)}`;
  return { differences, notes: ignored.length > 0 ? [note] : [] };
}

/** Whether Crossplane or the API server ignores a field of a response. */
export function isIgnored(
  { field, name, part }: FieldLocation,
  observed: Observed,
  { mayBeLegacy }: XrStyle,
): boolean {
  const xr = observed?.composite?.resource;
  const isBelow = (parent: string): boolean =>
    field === parent ||
    field.startsWith(`${parent}.`) ||
    field.startsWith(`${parent}[`);
  if (part === "resource" && name !== null) {
    const existing = observed?.resources[name]?.resource;
    const overrides = [
      ...serverOverrides(existing),
      ...(xr === undefined ? [] : crossplaneOverrides(name, xr, existing)),
    ];
    return (
      isBelow(CONNECTION_DETAILS) ||
      (xr === undefined && field === READY) ||
      overrides.some(({ path }) => isBelow(pathText(path)))
    );
  }
  // Only an Operation's request has no XR.
  if (xr === undefined) return part === "composite" || part === "conditions";
  if (part === "output") return true;
  if (part === "conditions") return SYSTEM_CONDITIONS.some(isBelow);
  if (part !== "composite") return false;
  if (!isBelow(CONNECTION_DETAILS))
    return !isBelow("status") && field !== READY;
  return !mayBeLegacy;
}

/** Crossplane adds labels and annotations to every resource, so empty ones equal absent ones. */
function isEmptyMetadata({ field, new: next, old, part }: Difference): boolean {
  return (
    part === "resource" &&
    ["metadata", "metadata.labels", "metadata.annotations"].includes(field) &&
    isDeepStrictEqual(old ?? {}, next ?? {})
  );
}
