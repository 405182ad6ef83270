/** Reads `--deployed-xrs`, and pairs each XR with its file from before the pull request. */
import { isDeepStrictEqual } from "node:util";

import { escaped } from "../../../../../common/errors.js";
import { ConfigError } from "../../../../../config/config.js";
import { identityOf, storedUid } from "../../../../crossplane/kinds.js";
import { boundXrName } from "../../../../crossplane/xr/claim.js";
import type { Search } from "../../../../files/directories/input-files.js";
import type { Wanted } from "../../../../files/directories/wanted.js";
import { FileError } from "../../../../files/error.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import { fileLabel } from "../../../../files/stdin.js";
import { createExportMatcher } from "./match-export.js";
import { type NamedXr, readXrFiles } from "./xr-files.js";

/** What Git had of an XR before the pull request. */
export type Deployed =
  | { readonly kind: "none" }
  | { readonly kind: "file"; readonly file: KubernetesObject }
  /** It has a file that `--xrs` lacks. */
  | { readonly kind: "deleted" }
  /** Applying its claim's file removes or changes the claim's `resourceRef`. */
  | { readonly kind: "unbound" };

export interface DeployedXrs {
  /** Finds the deployed file of an XR, or that of its claim. */
  readonly deployedOf: (xr: NamedXr) => Deployed;
  /** The edited or deleted files that have no export. */
  readonly unexported: readonly KubernetesObject[];
}

/** @throws FileError */
export async function readDeployedXrs(
  locations: readonly string[],
  xrs: readonly NamedXr[],
  wanted: Wanted,
  search: Search,
): Promise<DeployedXrs> {
  const exports = xrs
    .map(({ replaced, xr }) => replaced ?? xr)
    .filter(({ object }) => storedUid(object) !== "");
  const asExported = createExportMatcher(exports, { isDeployed: true });
  const files = (await readXrFiles(locations, wanted, search)).map(({ xr }) => {
    refuseExport(xr);
    return { written: xr, file: asExported(xr) };
  });
  const byXr = Map.groupBy(files, ({ file }) => identityOf(file.object));
  const exported = new Set(exports.map(({ object }) => identityOf(object)));

  function deployedOf({ written, xr }: NamedXr): Deployed {
    const own = byXr.get(identityOf(xr.object)) ?? [];
    // Deleting a claim deletes its XR, even if that now has a file of its own.
    const kinds = written.map(({ kind }) => kind);
    if (own.some((one) => !kinds.includes(one.written.kind)))
      return { kind: "deleted" };
    const now = written.at(-1);
    const earlier = own.findLast((one) => one.written.kind === now?.kind);
    if (now === undefined || earlier === undefined) return { kind: "none" };
    const isClaim = now.kind !== xr.kind;
    return isClaim && unbinds(earlier.written, now, xr.name)
      ? { kind: "unbound" }
      : { kind: "file", file: earlier.file };
  }

  const listed = new Map(
    xrs.map(({ xr }) => [identityOf(xr.object), xr.object]),
  );
  const unexported = files
    .map(({ file }) => file)
    .filter(({ object }) => !exported.has(identityOf(object)))
    .filter(
      ({ object }) =>
        !isDeepStrictEqual(object, listed.get(identityOf(object))),
    );
  return { deployedOf, unexported };
}

function unbinds(
  deployed: KubernetesObject,
  claim: KubernetesObject,
  xrName: string,
): boolean {
  if (boundXrName(claim) !== "") return boundXrName(claim) !== xrName;
  const dropsSpec = "spec" in deployed.object && !claim.object["spec"];
  return dropsSpec || boundXrName(deployed) !== "";
}

/** @throws ConfigError flag-invalid if a file replaces an export, because its removals would be unknown */
export function refuseReplacingFiles(xrs: readonly NamedXr[]): void {
  const first = xrs.find(
    ({ replaced, written }) => replaced !== undefined && written.length > 0,
  );
  if (first === undefined) return;
  throw new ConfigError(
    "flag-invalid",
    `--xrs: ${fileLabel(first.file)} replaces the export of ${first.name}, so --deployed-xrs is required: pass the same files as they were before the pull request (see "XRs in the repository" in docs/rolling-out.md)`,
  );
}

/** Every exported XR without a file would count as deleted. */
function refuseExport({ kind, name, object, root }: KubernetesObject): void {
  if (storedUid(object) === "") return;
  throw new FileError(
    "file-invalid",
    `${root.where}: expected a file from Git, got an export of ${escaped(`${kind} ${name}`)}, which has metadata.uid: pass exports in --xrs`,
  );
}
