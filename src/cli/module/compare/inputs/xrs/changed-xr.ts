/** Determines what a pull request makes of an XR, through its file and its XRD. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import { createDiagnostics } from "../../../../common/diagnostics.js";
import { storedUid } from "../../../../crossplane/kinds.js";
import { applyDefinition } from "../../../../crossplane/xr/definition.js";
import {
  type FoundXr,
  ownFieldsOf,
  withOwnFields,
} from "../../../../crossplane/xr/own-fields.js";
import {
  type KubernetesObject,
  withObject,
} from "../../../../files/objects/kubernetes-object.js";
import {
  type ExportedXr,
  withDefinition,
} from "../../../../pipeline/read-xr.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import type { XrEdit } from "../../pipelines.js";
import { appliedTo } from "./applied-xr.js";
import { editsBetween } from "./field-edits.js";

/** What an XR leaves. Leaving a Composition also leaves its revision. */
export type Move = "composition" | "revision" | null;

export interface ChangedXr {
  /** The XR as it was exported, or `found` if it is new. */
  readonly exported: ExportedXr;
  /** With its file, and with the defaults, pruning and choices of its XRD. */
  readonly found: ExportedXr;
  readonly xrEdits: readonly XrEdit[];
  readonly move: Move;
  /** Whether the pull request creates the XR, so that a failure counts even if both sides have it. */
  readonly isNew?: boolean;
}

/** Whether the XR's file or its XRD changes its fields, or the pipeline that it selects. */
export function isChanged({
  move,
  xrEdits,
}: Pick<ChangedXr, "move" | "xrEdits">): boolean {
  return move !== null || xrEdits.length > 0;
}

/** An XR of `--xrs`, with its other versions. */
export interface GivenXr extends ExportedXr {
  /** The export that `xr` replaces. */
  readonly replaced?: KubernetesObject | undefined;
  /** Its file before the pull request, if `xr` is from Git. */
  readonly deployed?: KubernetesObject | undefined;
}

/** @throws FileError file-invalid */
export function changedXr(
  { deployed, replaced, ...given }: GivenXr,
  files: RequestFiles,
): ChangedXr {
  const { definition } = files;
  const xr =
    replaced && deployed ? appliedTo(replaced, deployed, given.xr) : given.xr;
  const found = withDefinition({ ...given, xr }, files);
  if (storedUid(xr.object) === "") {
    const isNew =
      given.assigned.length === 0 &&
      !isDeepStrictEqual(xr.object, deployed?.object);
    return { exported: found, found, xrEdits: [], move: null, isNew };
  }

  const exported = { ...found, xr: replaced ?? given.xr };
  // The deployed XRD has already defaulted and pruned the export, so a difference shows an edit.
  const redefined = replaced ? quietlyDefined(exported, definition) : found;
  const hasNoDefaults = deployed !== undefined && definition === null;
  const xrEdits = [
    ...editsBetween(exported, redefined, "xrd"),
    ...editsBetween(redefined, found, "file").map((edit) => ({
      ...edit,
      mayBeDefault:
        hasNoDefaults && edit.change === "removed" && edit.path[0] === "spec",
    })),
  ];
  return { exported, xrEdits, ...selectionOf(exported, found) };
}

/** The warnings about an export would be false if its file corrects it. */
export function quietlyDefined<T extends FoundXr>(
  exported: T,
  definition: KubernetesObject | null,
): T {
  if (definition === null) return exported;
  const silent = createDiagnostics(() => undefined);
  const { xr } = exported;
  return {
    ...exported,
    xr: applyDefinition(xr, definition, xr.namespace, silent),
  };
}

/** Mirrors Crossplane's `APIRevisionFetcher`. */
function selectionOf(
  exported: FoundXr,
  found: ExportedXr,
): Pick<ChangedXr, "found" | "move"> {
  const before = ownFieldsOf(exported.xr.object, exported);
  const after = ownFieldsOf(found.xr.object, found);
  const differs = (field: string) =>
    !isDeepStrictEqual(before[field], after[field]);
  const { compositionRef } = before;
  const leavesComposition =
    compositionRef !== undefined && differs("compositionRef");
  if (isPinned(after) && !differs("compositionRevisionRef")) {
    if (!leavesComposition) return { found, move: null };
    // Crossplane follows the revision, which belongs to the former Composition.
    const { object } = found.xr;
    const spec = withOwnFields(object["spec"], found.isLegacy, {
      compositionRef,
    });
    return {
      found: { ...found, xr: withObject(found.xr, { ...object, spec }) },
      move: null,
    };
  }
  if (leavesComposition) return { found, move: "composition" };
  const leavesRevision =
    isPinned(before) ||
    isPinned(after) ||
    differs("compositionRevisionSelector");
  return { found, move: leavesRevision ? "revision" : null };
}

function isPinned(fields: JsonObject): boolean {
  return (
    fields["compositionUpdatePolicy"] === "Manual" &&
    "compositionRevisionRef" in fields
  );
}
