/** Reads `--deployed-xrs`, and pairs each XR with its file from before the pull request. */
import { escaped } from "../../../../../common/errors.js";
import { ConfigError } from "../../../../../config/config.js";
import { identityOf, storedUid } from "../../../../crossplane/kinds.js";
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
  | { readonly kind: "deleted" };

/**
 * Returns a function that finds the deployed file of an XR, or that of its claim.
 * @throws FileError
 */
export async function readDeployedXrs(
  locations: readonly string[],
  xrs: readonly NamedXr[],
  wanted: Wanted,
  search: Search,
): Promise<(xr: NamedXr) => Deployed> {
  const exports = xrs
    .map(({ replaced, xr }) => replaced ?? xr)
    .filter(({ object }) => storedUid(object) !== "");
  // The pull request may move a file to the version of its export.
  const asExported = createExportMatcher(exports, { anyVersion: true });
  const files = (await readXrFiles(locations, wanted, search)).map(({ xr }) => {
    refuseExport(xr);
    return { kind: xr.kind, file: asExported(xr) };
  });
  const byXr = Map.groupBy(files, ({ file }) => identityOf(file.object));
  return ({ fileKinds, xr }) => {
    const own = byXr.get(identityOf(xr.object)) ?? [];
    // Deleting a claim deletes its XR, even if that now has a file of its own.
    if (own.some(({ kind }) => !fileKinds.includes(kind)))
      return { kind: "deleted" };
    const { file } =
      own.findLast(({ kind }) => kind === fileKinds.at(-1)) ?? {};
    return file === undefined ? { kind: "none" } : { kind: "file", file };
  };
}

/** @throws ConfigError flag-invalid if a file replaces an export, because its removals would be unknown */
export function refuseReplacingFiles(xrs: readonly NamedXr[]): void {
  const first = xrs.find(
    ({ fileKinds, replaced }) => replaced !== undefined && fileKinds.length > 0,
  );
  if (first === undefined) return;
  throw new ConfigError(
    "flag-invalid",
    `--xrs: ${fileLabel(first.file)} replaces the export of ${first.name}, so --deployed-xrs is required: pass the same files as they were before the pull request (see "In a pull request" in docs/rolling-out.md)`,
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
