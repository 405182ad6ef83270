/** Reads the XRs of `--xrs` and `--live-xrs`, and gives them their composed resources. */
import { listed } from "../../../../../common/errors.js";
import { logXrOf } from "../../../../../function/index.js";
import { compare } from "../../../../common/compare-strings.js";
import type { Print } from "../../../../common/exit-code.js";
import { identityOf, storedUid } from "../../../../crossplane/kinds.js";
import { valueAt } from "../../../../crossplane/overrides.js";
import { assignObjects } from "../../../../crossplane/ownership.js";
import {
  boundXrName,
  claimRefusal,
  isClaimOf,
} from "../../../../crossplane/xr/claim.js";
import { storedReferences } from "../../../../crossplane/xr/identity.js";
import { styleOf } from "../../../../crossplane/xr/own-fields.js";
import { FileError } from "../../../../files/error.js";
import {
  type KubernetesObject,
  parseObjects,
  type TypeMeta,
} from "../../../../files/objects/kubernetes-object.js";
import { readExportText } from "../../../../files/text.js";
import {
  readInputs,
  type Search,
} from "../../../../files/directories/input-files.js";
import type { Wanted } from "../../../../files/directories/wanted.js";
import type { ExportedXr } from "../../../../pipeline/read-xr.js";
import type { RequestFiles } from "../../../../pipeline/request-files.js";
import { EMPTY_EXPORT } from "../unread-inputs.js";
import type { DefinitionOf } from "./definitions.js";
import { createExportMatcher } from "./match-export.js";

export interface NamedXr {
  /** The XR's name in the format that recordings use. */
  readonly name: string;
  readonly xr: KubernetesObject;
  readonly file: string;
  /** The XR as the cluster stores it, if `xr` is another copy that replaces that export. */
  readonly replaced?: KubernetesObject | undefined;
  /** Its files from Git as they are written, in their order: the XR's own, or its claim's. */
  readonly written: readonly KubernetesObject[];
}

/** Crossplane's own kinds are never XRs. An XR's group may also end in crossplane.io. */
const CROSSPLANE_API =
  /^(?:apiextensions|ops|pkg|meta\.pkg|protection|secrets)\.crossplane\.io\//u;

/**
 * Returns the XRs sorted by name. An XR or a claim from Git replaces its export. Otherwise, if a name
 * occurs twice, the later XR takes precedence.
 * @throws FileError
 */
export async function readXrs(
  locations: readonly string[],
  wanted: Wanted,
  search: Search,
): Promise<NamedXr[]> {
  const { exported = [], fromGit = [] } = Object.groupBy(
    await readXrFiles(locations, wanted, search),
    ({ xr }) => (storedUid(xr.object) === "" ? "fromGit" : "exported"),
  );
  const asExported = createExportMatcher(exported.map(({ xr }) => xr));
  const found = new Map<string, NamedXr>();
  for (const { file, xr: given } of [...exported, ...fromGit]) {
    const isFromGit = storedUid(given.object) === "";
    const xr = isFromGit ? asExported(given) : given;
    const name = logXrOf(xr.kind, xr.namespace, xr.name) ?? "";
    const key = `${xr.apiVersion} ${name}`;
    const earlier = found.get(key);
    const replaced = replacedExport(earlier, xr);
    const written = isFromGit ? [...(earlier?.written ?? []), given] : [];
    found.set(key, { file, name, replaced, written, xr });
  }
  return [...found.values()].sort((a, b) => compare(a.name, b.name));
}

/**
 * Returns the objects that may be XRs or claims, in the order of their files.
 * @throws FileError
 */
export async function readXrFiles(
  locations: readonly string[],
  wanted: Wanted,
  search: Search,
): Promise<Pick<NamedXr, "file" | "xr">[]> {
  const objects = await readInputs(locations, wanted, search, async (file) => {
    const text = await readExportText(file);
    if (text === "") search.onUnread?.(file, EMPTY_EXPORT);
    return parseObjects(text, file).map((xr) => ({ file, xr }));
  });
  return objects.filter(({ xr }) => !CROSSPLANE_API.test(xr.apiVersion));
}

/** A newer export supersedes an earlier one. An XR from Git, or an edited copy of the export, does not. */
function replacedExport(
  earlier: NamedXr | undefined,
  later: KubernetesObject,
): KubernetesObject | undefined {
  const stored = earlier?.replaced ?? earlier?.xr;
  if (stored === undefined || storedUid(stored.object) === "") return undefined;
  const versionOf = ({ object }: KubernetesObject) =>
    valueAt(object, ["metadata", "resourceVersion"]);
  const isNewer =
    storedUid(later.object) !== "" &&
    ![undefined, versionOf(stored)].includes(versionOf(later));
  return isNewer ? undefined : stored;
}

/**
 * Gives each XR its observed objects. Of an XR that was exported in several API versions, only the
 * copy in a Composition's version is kept.
 * @param types the XR types of the Compositions
 * @throws FileError file-invalid if the objects are those of other XRs
 */
export function withObjects(
  all: readonly NamedXr[],
  types: readonly TypeMeta[],
  definitionOf: DefinitionOf,
  files: RequestFiles,
  note: Print,
): (NamedXr & ExportedXr)[] {
  const copies = new Map<string, NamedXr>();
  for (const one of all) {
    const { apiVersion, object } = one.xr;
    const isWanted = types.some((type) => type.apiVersion === apiVersion);
    if (isWanted || !copies.has(identityOf(object)))
      copies.set(identityOf(object), one);
  }
  // Only its export has the references of an XR from Git.
  const xrs = [...copies.values()].map((one) => {
    const isFromGit = storedUid(one.xr.object) === "";
    const xr = (isFromGit ? one.replaced : undefined) ?? one.xr;
    return { named: one, xr, ...styleOf(xr.object, definitionOf(xr)) };
  });
  const { assigned, ignored } = assignObjects(xrs, files.observed ?? [], note);
  const isUnrelated = xrs.every(
    (one) => storedReferences(one) === null && assigned.get(one)?.length === 0,
  );
  if (isUnrelated && ignored.length > 0)
    throw new FileError(
      "file-invalid",
      `expected composed resources of the XRs in --xrs, got only ${listed(ignored, 3)}: check their metadata.ownerReferences`,
    );
  return xrs.map((one) => ({
    ...one.named,
    isLegacy: one.isLegacy,
    mayBeLegacy: one.mayBeLegacy,
    assigned: assigned.get(one) ?? [],
  }));
}

/**
 * Returns an error message for a claim whose XR is of one of the types, and is not in the files.
 * @param names `kind/name` of all objects in the files
 */
export function missingXrOfClaim(
  claim: KubernetesObject,
  names: ReadonlySet<string>,
  types: readonly TypeMeta[],
): string | null {
  const type = types.find((one) => isClaimOf(claim, one));
  const name = boundXrName(claim);
  if (type === undefined || name === "" || names.has(`${type.kind}/${name}`))
    return null;
  return claimRefusal(claim, type.kind).message;
}
