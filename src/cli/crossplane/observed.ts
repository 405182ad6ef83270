/** The composed resources that Crossplane observes for an XR, and whether an export shows them all. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, listed, quoted } from "../../common/errors.js";
import type { Diagnostics, Warning } from "../common/diagnostics.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty, path, text } from "../files/objects/fields.js";
import {
  controllerOf,
  type KubernetesObject,
  namesOf,
  type TypeMeta,
  withNamespace,
} from "../files/objects/kubernetes-object.js";
import { connectionSecretOf } from "./connection-secret.js";
import { describeReference, groupOf, storedUid } from "./kinds.js";
import {
  isComposed,
  isControllableBy,
  RESOURCE_NAME_ANNOTATION,
} from "./ownership.js";
import { referenceableVersion } from "./xr/definition.js";
import {
  createReferenceLookup,
  type ResourceReference,
  storedReferences,
} from "./xr/identity.js";
import type { FoundXr } from "./xr/own-fields.js";

/** A reason why the files may differ from what Crossplane observes, so that a plan may be wrong. */
export interface Gap extends Warning {
  readonly code: "export-incomplete" | "export-version";
  /** Whether functions get other data than in the cluster, so that a deletion may be false too. */
  readonly altersRequest?: true;
  /** The composed resources that the export lacks. */
  readonly missing?: readonly ResourceReference[];
  readonly lacksConnectionSecret?: true;
}

export interface Observation {
  /** The composed resources, by their names in the pipeline. */
  readonly observed: ReadonlyMap<string, KubernetesObject>;
  readonly gaps: readonly Gap[];
  /** Names the referenced objects that count as nonexistent, if there are any. */
  readonly absentNote?: string;
}

/** The kinds of an export's composed resources, as `kindKey` formats them. */
export type ExportedKinds = ReadonlySet<string>;

export function exportedKindsOf(
  objects: readonly KubernetesObject[],
): ExportedKinds {
  return new Set(objects.filter(isComposed).map(kindKey));
}

function kindKey({ apiVersion, kind }: TypeMeta): string {
  return `${groupOf(apiVersion)}/${kind}`;
}

/**
 * Returns what Crossplane observes of the objects that `assignObjects` gave an XR.
 * @throws FileError file-invalid if an object has no name in the pipeline, or shares it
 */
export function observe(
  found: FoundXr,
  assigned: readonly KubernetesObject[],
  exportedKinds: ExportedKinds,
  { warn }: Diagnostics,
): Observation {
  const { xr } = found;
  const references = storedReferences(found);
  const { gaps, missing, resolved } = resolveReferences(
    xr,
    references ?? [],
    assigned,
  );
  // Crossplane stores a reference before it applies the resource, so a rejected one never exists.
  const isAbsent = (reference: ResourceReference) =>
    isFailingToSync(xr) && exportedKinds.has(kindKey(reference));
  const absent = missing.filter(isAbsent);
  gaps.push(
    ...missingObjectGaps(
      xr,
      missing.filter((one) => !isAbsent(one)),
    ),
  );
  const candidates = references === null ? assigned : resolved;
  const resources: KubernetesObject[] = [];
  for (const object of candidates) {
    const ignoring = `${object.root.where}: ignoring ${namesOf([object])}, as Crossplane would`;
    if (xr.namespace !== "" && !["", xr.namespace].includes(object.namespace))
      warn({
        code: "object-ignored",
        message: `${ignoring}: it is not in the XR's namespace, ${quoted(xr.namespace)}`,
      });
    else if (isControllableBy(object, xr))
      resources.push(inScope(object, xr, references !== null));
    // More likely than a real conflict, the XR and the export are from different clusters.
    else
      gaps.push({
        code: "export-incomplete",
        message: `${ignoring}: ${describeController(object, xr)}`,
      });
  }
  for (const { name, root } of resources)
    if (name === "")
      warn({
        code: "object-ignored",
        message: `${root.where}: an observed resource in a cluster always has metadata.name, and crossplane render ignores one without it`,
      });
  const absentNote = `assumed that ${referenceList(absent)} does not exist, because the XR is not Synced, and the export has others of that kind`;
  return {
    observed: byResourceName(resources),
    gaps,
    ...(absent.length > 0 && { absentNote }),
  };
}

/**
 * Returns the gaps in the observed state of a request that may not come from a cluster.
 * @throws FileError file-invalid
 */
export function requestGaps(
  found: FoundXr,
  observed: Observation["observed"],
): Gap[] {
  const references = storedReferences(found) ?? [];
  const { gaps, missing } = resolveReferences(found.xr, references, [
    ...observed.values(),
  ]);
  return [...gaps, ...missingObjectGaps(found.xr, missing)];
}

/**
 * Returns a gap if Crossplane reads the XR in another API version than its file has.
 * @param definition the XRD, if there is one
 * @param observed resources whose owner references show that version, if there is no XRD
 */
export function xrVersionGaps(
  xr: KubernetesObject,
  definition: KubernetesObject | null,
  observed: Iterable<KubernetesObject>,
): Gap[] {
  const versions =
    definition === null
      ? [...observed].map((object) => controllerOf(object)?.apiVersion)
      : [referenceableVersion(definition)];
  const [wanted] = versions.filter(Boolean);
  if (!wanted || versions.includes(xr.apiVersion)) return [];
  return [versionGap(xr, wanted)];
}

/**
 * Returns a gap for each object that has written a connection Secret which the files lack. An
 * object that is not ready may have none yet.
 * @param secrets the Secrets of the files, by `namespace/name`
 */
export function connectionSecretGaps(
  objects: readonly KubernetesObject[],
  secrets: ReadonlyMap<string, KubernetesObject>,
): Gap[] {
  return objects.flatMap((object) => {
    const name = connectionSecretOf(object);
    if (name === null || secrets.has(name) || !hasPublishedDetails(object))
      return [];
    return {
      code: "export-incomplete",
      altersRequest: true,
      lacksConnectionSecret: true,
      message: `${object.root.where}: ${namesOf([object])} has the connection Secret ${quoted(name, 400)}, which the files lack, so functions get no connection details: add it to --observed-resources, as an empty Secret if it does not exist`,
    };
  });
}

function hasPublishedDetails(object: KubernetesObject): boolean {
  const { connectionDetails } = objectOrEmpty(object.object["status"]);
  return (
    hasTrueCondition(object, "Ready") ||
    "lastPublishedTime" in objectOrEmpty(connectionDetails)
  );
}

export function hasTrueCondition(
  object: KubernetesObject,
  type: string,
): boolean {
  return hasStatus(conditionOf(object, type), "True");
}

/** Whether the last reconcile of an exported XR failed. A paused XR is not Synced either. */
export function isFailingToSync(xr: KubernetesObject): boolean {
  const synced = conditionOf(xr, "Synced");
  return hasStatus(synced, "False") && synced["reason"] !== "ReconcilePaused";
}

function conditionOf({ object }: KubernetesObject, type: string): JsonObject {
  const { conditions } = objectOrEmpty(object["status"]);
  const all = Array.isArray(conditions) ? conditions.map(objectOrEmpty) : [];
  return all.find((one) => one["type"] === type) ?? {};
}

/** In a handwritten file, the status may be unquoted, which makes it a boolean. */
function hasStatus({ status }: JsonObject, wanted: "True" | "False"): boolean {
  return status === wanted || status === (wanted === "True");
}

/** @param wanted the apiVersion in which Crossplane reads the object */
export function versionGap(object: KubernetesObject, wanted: string): Gap {
  const { apiVersion, kind, root } = object;
  return {
    code: "export-version",
    altersRequest: true,
    message: `${root.where}: ${namesOf([object])} is in ${escaped(apiVersion)}, and Crossplane reads it in ${escaped(wanted)}, where its fields may differ: ${exportAdvice(kind, wanted)}`,
  };
}

export function exportAdvice(kind: string, apiVersion: string): string {
  return `export it with kubectl get ${escaped(kubectlType({ apiVersion, kind }), 400)}`;
}

/** kubectl exports the preferred version of a kind, unless the command names another. The core group has only one. */
export function kubectlType({ apiVersion, kind }: TypeMeta): string {
  const qualifiers = apiVersion.includes("/")
    ? apiVersion.split("/").toReversed()
    : [];
  return [kind.toLowerCase(), ...qualifiers].join(".");
}

interface Resolution {
  readonly resolved: readonly KubernetesObject[];
  readonly missing: readonly ResourceReference[];
  /** About the objects that are in another version than their reference. */
  readonly gaps: Gap[];
}

function resolveReferences(
  xr: KubernetesObject,
  references: readonly ResourceReference[],
  objects: readonly KubernetesObject[],
): Resolution {
  const gaps: Gap[] = [];
  const objectsOf = createReferenceLookup(objects);
  const resolved = new Set<KubernetesObject>();
  const missing: ResourceReference[] = [];
  for (const reference of references) {
    const matches = objectsOf(reference);
    // An XR's file may omit its namespace, and another namespace may have an object of this name.
    const own = matches.filter((object) => isControllableBy(object, xr));
    const copies = own.length > 0 ? own : matches;
    const object =
      copies.find(({ apiVersion }) => apiVersion === reference.apiVersion) ??
      copies[0];
    if (object === undefined) {
      missing.push(reference);
      continue;
    }
    resolved.add(object);
    if (object.apiVersion !== reference.apiVersion)
      gaps.push(versionGap(object, reference.apiVersion));
  }
  return { resolved: [...resolved], missing, gaps };
}

function missingObjectGaps(
  xr: KubernetesObject,
  missing: readonly ResourceReference[],
): Gap[] {
  if (missing.length === 0) return [];
  const message = `${xr.root.where}: the XR's resourceRefs list ${referenceList(missing)}, which the observed resources lack, so a deletion may be missed: export every referenced kind, or remove the reference to an object that does not exist`;
  return [{ code: "export-incomplete", missing, message }];
}

function referenceList(references: readonly ResourceReference[]): string {
  return listed(references.map((one) => describeReference({ ...one })));
}

/**
 * A handwritten file may omit the namespace, which Crossplane sets. An exported object without one is
 * cluster-scoped, as a claim's XR is, and may be anyone's unless the XR controls it.
 * @param isReferenced whether the XR's `resourceRefs` list the object
 */
function inScope(
  object: KubernetesObject,
  xr: KubernetesObject,
  isReferenced: boolean,
): KubernetesObject {
  if (object.namespace !== "" || xr.namespace === "") return object;
  const isClusterScoped =
    storedUid(object.object) !== "" ||
    "claimRef" in objectOrEmpty(object.object["spec"]);
  return isReferenced && isClusterScoped && controllerOf(object) === null
    ? object
    : withNamespace(object, xr.namespace);
}

function describeController(
  object: KubernetesObject,
  xr: KubernetesObject,
): string {
  const { kind = "", name = "", uid = "" } = controllerOf(object) ?? {};
  return kind === xr.kind && name === xr.name
    ? `its controller has the UID ${quoted(uid)}, and the XR has ${quoted(storedUid(xr.object))}`
    : `its controller is ${escaped(`${kind} ${name}`)}, not the XR`;
}

function byResourceName(
  resources: readonly KubernetesObject[],
): Map<string, KubernetesObject> {
  const observed = new Map<string, KubernetesObject>();
  for (const resource of resources) {
    const field = path(
      resource.root,
      "metadata",
      "annotations",
      RESOURCE_NAME_ANNOTATION,
    );
    const name = text(field);
    if (observed.has(name))
      throw new FileError(
        "file-invalid",
        `${field.where}: two observed resources are named ${quoted(name)}`,
      );
    observed.set(name, resource);
  }
  return observed;
}
