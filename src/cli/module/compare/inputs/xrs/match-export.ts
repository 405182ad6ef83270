/** Finds the exported XR that a file from Git is applied to, so that no edit counts as a new XR. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped } from "../../../../../common/errors.js";
import { identityOf } from "../../../../crossplane/kinds.js";
import { valueAt } from "../../../../crossplane/overrides.js";
import { xrOfClaim } from "../../../../crossplane/xr/claim.js";
import { FileError } from "../../../../files/error.js";
import {
  objectOrEmpty,
  textOrEmpty,
} from "../../../../files/objects/fields.js";
import {
  type KubernetesObject,
  withNamespace,
} from "../../../../files/objects/kubernetes-object.js";

/** An object that a file can name: an exported XR, or its claim. */
interface Target {
  readonly xr: KubernetesObject;
  readonly isClaim: boolean;
  readonly key: string;
  readonly namespace: string;
}

/**
 * Creates a function that returns a file's object with the kind, name and namespace of its export.
 * A new object is returned as it is.
 * @param isDeployed accepts a file in another API version, or without the namespace of the only export
 * with its name, because the pull request may correct those
 * @throws FileError file-invalid from that function, if a file may be that of an export, but differs in
 * its namespace or API version
 */
export function createExportMatcher(
  exports: readonly KubernetesObject[],
  { isDeployed = false } = {},
): (fromGit: KubernetesObject) => KubernetesObject {
  const targets = Map.groupBy(exports.flatMap(targetsOf), ({ key }) => key);
  return (fromGit) => {
    const named = targets.get(keyOf(fromGit.object, fromGit.name)) ?? [];
    const [only, another] = new Set(named.map(({ namespace }) => namespace));
    const implied = isDeployed && another === undefined ? only : "";
    // The API server ignores the namespace of a cluster-scoped object.
    const matching = named.filter(({ namespace }) =>
      ["", fromGit.namespace || implied].includes(namespace),
    );
    const target = matching.find(({ isClaim }) => isClaim) ?? matching[0];
    if (target === undefined) {
      const [possible] = fromGit.namespace === "" ? named : [];
      if (possible === undefined) return fromGit;
      throw mismatch(
        fromGit,
        `expected metadata.namespace, because the export has this name in ${escaped(possible.namespace)}, got none: set it, or list the output of Kustomize or Helm`,
      );
    }
    const other = matching.find(
      ({ xr }) => xr.apiVersion !== fromGit.apiVersion,
    );
    if (other !== undefined && !isDeployed)
      throw mismatch(
        fromGit,
        `expected the apiVersion of its export, ${escaped(other.xr.apiVersion)}, got ${escaped(fromGit.apiVersion)}: export the XR only in the version of its Composition, and write the file in that version`,
      );
    return target.isClaim
      ? xrOfClaim(fromGit, target.xr)
      : withNamespace(fromGit, target.namespace);
  };
}

function targetsOf(xr: KubernetesObject): Target[] {
  const { name, namespace, object } = xr;
  const own = { xr, isClaim: false, key: keyOf(object, name), namespace };
  const claim = objectOrEmpty(valueAt(object, ["spec", "claimRef"]));
  const { kind, name: claimName } = claim;
  if (namespace !== "" || kind === undefined) return [own];
  const key = keyOf({ ...object, kind }, textOrEmpty(claimName));
  return [
    own,
    { xr, isClaim: true, key, namespace: textOrEmpty(claim["namespace"]) },
  ];
}

/** The group, kind and name. */
function keyOf(type: JsonObject, name: string): string {
  return identityOf({ ...type, metadata: { name } });
}

function mismatch(fromGit: KubernetesObject, problem: string): FileError {
  const { kind, name, root } = fromGit;
  return new FileError(
    "file-invalid",
    `${root.where}: ${escaped(`${kind} ${name}`)} does not match its export: ${problem}`,
  );
}
