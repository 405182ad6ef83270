/** Finds the XRs from a cluster that their XRD stops, whatever their pipelines return. */
import { listed } from "../../../../../common/errors.js";
import { hasTrueCondition } from "../../../../crossplane/observed.js";
import { storedXrErrors } from "../../../../crossplane/xr/definition.js";
import type { FoundXr } from "../../../../crossplane/xr/own-fields.js";
import { idleState } from "../../../../crossplane/xr/stored-xr.js";
import type { WriteError } from "../../../../crossplane/xr/write-errors.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import type { Exemption, StoppedXr } from "../../samples.js";
import { quietlyDefined } from "./changed-xr.js";
import type { SampleResult } from "./selection.js";
import { findHold } from "./unaffected.js";

/**
 * @param found with the defaults and pruning of its XRD
 * @param replaced the export that `found` replaces
 */
export function checkStoredXr(
  found: FoundXr,
  replaced: KubernetesObject | undefined,
  definition: KubernetesObject | null,
): SampleResult[] {
  if (definition === null) return [];
  if (replaced !== undefined) {
    const { xr } = quietlyDefined({ ...found, xr: replaced }, definition);
    // These errors also fail the server-side apply of the corrected XR. That apply repairs the others.
    const errors = storedXrErrors(xr, definition).filter(
      ({ isImmediate }) => isImmediate,
    );
    if (errors.length > 0) return stoppedBy(errors, { ...found, xr });
  }
  return stoppedBy(storedXrErrors(found.xr, definition), found);
}

function stoppedBy(
  errors: readonly WriteError[],
  found: FoundXr,
): SampleResult[] {
  if (errors.length === 0) return [];
  const reason = errors.map(({ message }) => message).join("; ");
  const isImmediate = errors.some((one) => one.isImmediate);
  return [
    { kind: "stopped", reason, exemption: exemptionOf(found, isImmediate) },
  ];
}

/** Only an XR that works today, and that Crossplane will write to, fails. */
function exemptionOf(found: FoundXr, isImmediate: boolean): Exemption | null {
  const { xr } = found;
  const state = idleState(xr.object, null, found);
  if (state !== null) return state;
  if (!hasTrueCondition(xr, "Synced")) return "not-synced";
  const isManual = findHold(xr.object, {}, null, found)?.cause === "manual";
  return isManual && !isImmediate ? "manual" : null;
}

/** Names the exempt XRs, which fail once they are resumed, repaired or moved. */
export function exemptionNotes(stopped: readonly StoppedXr[]): string[] {
  const states: Record<Exemption, string> = {
    paused: "are paused",
    deleting: "are being deleted",
    "not-synced": "are not Synced",
    manual: "stay on their revision",
  };
  const exempt = stopped.flatMap(({ exemption, name, reason }) =>
    exemption === null ? [] : [{ name, reason, state: states[exemption] }],
  );
  const byText = Map.groupBy(
    exempt,
    ({ reason, state }) =>
      `${reason}. This does not fail the gate, because these XRs ${state}`,
  );
  return [...byText].map(
    ([text, xrs]) =>
      `${text}: ${listed(
        xrs.map(({ name }) => name),
        3,
      )}`,
  );
}
