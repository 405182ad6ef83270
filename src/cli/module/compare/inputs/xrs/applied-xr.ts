/** Predicts what the cluster stores once an XR from Git is applied to its export. */
import type { JsonObject } from "@bufbuild/protobuf";

import {
  OWN_FIELDS,
  ownFieldsOf,
  styleOf,
  withOwnFields,
} from "../../../../crossplane/xr/own-fields.js";
import { objectOrEmpty } from "../../../../files/objects/fields.js";
import {
  type KubernetesObject,
  withObject,
} from "../../../../files/objects/kubernetes-object.js";
import type { ExportedXr } from "../../../../pipeline/read-xr.js";

/** Adds what Git lacks: the status, the metadata, and the fields of `spec` that Crossplane sets. */
export function appliedTo(
  stored: KubernetesObject,
  fromGit: ExportedXr,
): ExportedXr {
  const { object } = fromGit.xr;
  const style = styleOf(stored.object);
  const storedFields = Object.entries(ownFieldsOf(stored.object)).filter(
    ([name]) => OWN_FIELDS.includes(name) || name === "claimRef",
  );
  const spec = withOwnFields(object["spec"], style.isLegacy, {
    ...Object.fromEntries(storedFields),
    ...ownFieldsOf(object, style),
  });
  const metadata = metadataOf(stored, fromGit.xr);
  const xr = withObject(fromGit.xr, { ...stored.object, metadata, spec });
  return { ...fromGit, ...style, xr };
}

function metadataOf(
  stored: KubernetesObject,
  fromGit: KubernetesObject,
): JsonObject {
  const metadata = { ...objectOrEmpty(stored.object["metadata"]) };
  for (const field of ["labels", "annotations"] as const)
    if (fromGit[field].size > 0)
      metadata[field] = Object.fromEntries([
        ...stored[field],
        ...fromGit[field],
      ]);
  return metadata;
}
