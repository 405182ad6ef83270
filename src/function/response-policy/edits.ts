/** Compares a module's version of a resource with an earlier step's, apart from labels and readiness. */
import { formatUntrustedPath } from "../../admission/index.js";
import type { QuickCompare } from "../protobuf/quick-compare.js";
import { type Part, sameStruct } from "../protobuf/same-struct.js";
import { maxScannedFields } from "../response/response-fields.js";
import { metadataOf } from "../state/object-header.js";
import {
  bodyOf,
  readResource,
  sameEncoding,
  sameOtherFields,
} from "../state/resource.js";
import { readContext } from "../state/state.js";
import { contextChanges } from "./context.js";

/**
 * Whether two resources differ in nothing but `metadata.labels` and the ready flag. It decodes only
 * what {@link QuickCompare} cannot compare.
 * @throws FunctionError wire-malformed
 */
export function sameExceptLabels(
  before: Part,
  after: Part,
  quick: QuickCompare,
): boolean {
  if (sameEncoding(before, after)) return true;
  const [left, right] = [readResource(before), readResource(after)];
  if (!sameOtherFields(left, right)) return false;
  const [old, now] = [metadataOf(left.body), metadataOf(right.body)];
  if (old === null || now === null)
    return sameStruct(left.body, right.body, quick);
  return (
    sameStruct(old, now, quick, "labels") &&
    sameStruct(left.body, right.body, quick, "metadata")
  );
}

/**
 * Names a field for which {@link sameExceptLabels} is false.
 * @throws FunctionError wire-malformed
 */
export function editedField(before: Part, after: Part): string {
  const bodies = [bodyOf(before), bodyOf(after)] as const;
  const [old, now] = bodies.map(metadataOf);
  const inMetadata =
    old && now ? firstChangedKey(old, now, "labels") : undefined;
  if (inMetadata !== undefined)
    return formatUntrustedPath(["metadata", inMetadata]);
  const inBody = firstChangedKey(...bodies, old && now ? "metadata" : null);
  return inBody === undefined
    ? "the connection details"
    : formatUntrustedPath([inBody]);
}

function firstChangedKey(
  before: Part,
  after: Part,
  ignoredKey: string | null,
): string | undefined {
  const entriesOf = (struct: Part) =>
    new Map(
      [...readContext(struct, maxScannedFields)].filter(
        ([key]) => key !== ignoredKey,
      ),
    );
  return contextChanges(entriesOf(before), entriesOf(after))[0]?.key;
}
