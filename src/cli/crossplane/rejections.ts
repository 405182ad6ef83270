/** Whether Crossplane and the API server accept a desired state. */
import type { State } from "../../gen/run_function_pb.js";
import type { Diagnostics, SyncFailure } from "../common/diagnostics.js";
import { sentResources } from "./composed-resource.js";
import type { Kinds } from "./kinds.js";
import type { Reconcile } from "./reconcile.js";
import { warnAboutComposite } from "./warnings/composite.js";
import { warnAboutResources } from "./warnings/resources.js";

export interface Rejection extends SyncFailure {
  readonly message: string;
}

/** Returns those errors and warnings of `render` that keep the XR from being synced. */
export function rejectionsOf(
  reconcile: Reconcile,
  desired: State,
  kinds: Kinds,
): Rejection[] {
  const rejections: Rejection[] = [];
  const sent = sentResources(reconcile, desired, ({ message }, name) =>
    rejections.push({
      resources: [name],
      fields: [""],
      isBeforeApply: true,
      message,
    }),
  );
  const diagnostics: Diagnostics = {
    warn({ failure, message }) {
      if (failure !== undefined) rejections.push({ ...failure, message });
    },
    note: () => undefined,
    codes: new Set(),
  };
  warnAboutResources(desired, sent, reconcile, kinds, diagnostics);
  warnAboutComposite(desired.composite, reconcile, diagnostics);
  return rejections;
}

/** Returns the rejections that concern a field which was not rejected before, whatever its value. */
export function newRejections(
  current: readonly Rejection[],
  previous: readonly Rejection[],
): Rejection[] {
  const known = new Set(previous.flatMap(rejectedFields));
  return current.filter((one) =>
    rejectedFields(one).some((field) => !known.has(field)),
  );
}

function rejectedFields({
  fields,
  isBeforeApply,
  resources,
}: Rejection): string[] {
  return fields.map((field) =>
    JSON.stringify([resources, field, isBeforeApply]),
  );
}
