/** Whether Crossplane and the API server accept a desired state. */
import type { State } from "../../gen/run_function_pb.js";
import type { Diagnostics } from "../common/diagnostics.js";
import { sentResources } from "./composed-resource.js";
import type { Kinds } from "./kinds.js";
import type { Reconcile } from "./reconcile.js";
import { warnAboutComposite } from "./warnings/composite.js";
import { warnAboutResources } from "./warnings/resources.js";

const FAILURES = ["resource-invalid", "resource-rejected", "status-rejected"];

export interface Rejection {
  readonly message: string;
  /** Whether Crossplane stops before it deletes or applies any resource. */
  readonly isBeforeApply: boolean;
}

/**
 * Returns those errors and warnings of `render` that keep the XR from being synced.
 * @param previous an earlier desired state, whose own rejections are omitted
 */
export function rejectionsOf(
  reconcile: Reconcile,
  desired: State,
  kinds: Kinds,
  previous?: State,
): Rejection[] {
  const rejections: Rejection[] = [];
  const sent = sentResources(reconcile, desired, ({ message }) =>
    rejections.push({ message, isBeforeApply: true }),
  );
  const diagnostics: Diagnostics = {
    warn({ code, isFailure = FAILURES.includes(code), message }) {
      const isBeforeApply = code === "scope-mismatch";
      if (isFailure) rejections.push({ message, isBeforeApply });
    },
    note: () => undefined,
    codes: new Set(),
  };
  warnAboutResources(desired, sent, reconcile, kinds, diagnostics);
  warnAboutComposite(desired.composite, reconcile, diagnostics);
  if (previous === undefined || rejections.length === 0) return rejections;
  const known = rejectionsOf(reconcile, previous, kinds).map(
    (one) => one.message,
  );
  return rejections.filter(({ message }) => !known.includes(message));
}
