/** `--include-creation`: the inputs of an XR's first reconcile. */
import { identityOf } from "../../../../crossplane/kinds.js";
import { ownFieldsOf } from "../../../../crossplane/xr/own-fields.js";
import { objectOrEmpty, without } from "../../../../files/objects/fields.js";
import { inputsOf, type RenderInputs } from "../../../../pipeline/inputs.js";
import type { ExportedXr } from "../../../../pipeline/read-xr.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";

/** Like `inputsOf`, without the XR's status, composed resources and connection details. */
export function creationInputsOf(
  found: ExportedXr,
  pipeline: Pick<RenderInputs, "composition" | "steps">,
  files: RequestFiles,
): RenderInputs {
  const own = without(ownFieldsOf(found.xr.object, found), "resourceRefs");
  const spec = found.isLegacy
    ? own
    : { ...objectOrEmpty(found.xr.object["spec"]), crossplane: own };
  const object = { ...without(found.xr.object, "status"), spec };
  const xr = { ...found.xr, object, root: { ...found.xr.root, value: object } };
  const absent = new Set(found.assigned.map((one) => identityOf(one.object)));
  const inputs = inputsOf({ ...found, xr, assigned: [] }, pipeline, {
    ...files,
    observed: null,
    pool: { ...files.pool, absent },
  });
  return { ...inputs, secrets: new Map() };
}
