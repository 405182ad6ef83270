/** Finds out whether a module has written the `spec` of the desired composite resource. */
import { QuickCompare } from "../protobuf/quick-compare.js";
import { EMPTY_PART, type Part, sameStruct } from "../protobuf/same-struct.js";
import { findValue } from "../protobuf/struct-path.js";
import { contentOf } from "../protobuf/value-content.js";
import type { ScannedRequest } from "../request/request.js";
import { visibleStruct } from "../secrets/hidden-secrets.js";
import { bodyOf } from "../state/resource.js";
import { stateOf } from "../state/state.js";

/**
 * Whether a desired XR's `spec` is neither empty, nor that of the earlier steps, nor the observed one.
 * @param hasProfile whether the module received the observed XR without the Secrets in it
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function hasOwnSpec(
  desired: Part,
  request: ScannedRequest,
  hasProfile: boolean,
): boolean {
  const spec = specOf(bodyOf(desired));
  if (spec === null) return true;
  const quick = new QuickCompare();
  const isSpecOf = (body: Part) => {
    const other = specOf(body);
    return other !== null && sameStruct(other, spec, quick);
  };
  if (sameStruct(EMPTY_PART, spec, quick)) return false;
  if (isSpecOf(bodyOf(stateOf(request, "desired").composite))) return false;
  const observed = bodyOf(stateOf(request, "observed").composite);
  return !isSpecOf(hasProfile ? visibleStruct(observed) : observed);
}

/** Returns null if the `spec` is not an object. Typed SDKs write an absent one as null, so that is empty. */
function specOf({ bytes, pieces }: Part): Part | null {
  const found = findValue(bytes, pieces, ["spec"]);
  const content = contentOf(bytes, found.kind === "found" ? found.pieces : []);
  if (content.kind === "null") return EMPTY_PART;
  return content.kind === "struct" ? { bytes, pieces: content.pieces } : null;
}
