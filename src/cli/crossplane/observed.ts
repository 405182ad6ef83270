/** The composed resources that Crossplane observes for an XR, and whether an export shows them all. */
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
import { describeReference, storedUid } from "./kinds.js";
import { isControllableBy, RESOURCE_NAME_ANNOTATION } from "./ownership.js";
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
  /** The types of the composed resources that the export lacks. */
  readonly missingTypes?: readonly TypeMeta[];
  readonly lacksConnectionSecret?: true;
}

export interface Observation {
  /** The composed resources, by their names in the pipeline. */
  readonly observed: ReadonlyMap<string, KubernetesObject>;
  readonly gaps: readonly Gap[];
}

/**
 * Returns what Crossplane observes of the objects that `assignObjects` gave an XR.
 * @throws FileError file-invalid if an object has no name in the pipeline, or shares it
 */
export function observe(
  found: FoundXr,
  assigned: readonly KubernetesObject[],
  { warn }: Diagnostics,
): Observation {
  const { xr } = found;
  const gaps: Gap[] = [];
  const references = storedReferences(found);
  const candidates =
    references === null
      ? assigned
      : resolveReferences(xr, references, assigned, gaps);
  const resources: KubernetesObject[] = [];
  for (const object of candidates) {
    const ignoring = `${object.root.where}: ignoring ${namesOf([object])}, as Crossplane would`;
    if (xr.namespace !== "" && !["", xr.namespace].includes(object.namespace))
      warn({
        code: "object-ignored",
        message: `${ignoring}: it is not in the XR's namespace, ${quoted(xr.namespace)}`,
      });
    else if (isControllableBy(object, xr)) resources.push(inScope(object, xr));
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
  return { observed: byResourceName(resources), gaps };
}

/**
 * Returns the gaps in the observed state of a request that may not come from a cluster.
 * @throws FileError file-invalid
 */
export function requestGaps(
  found: FoundXr,
  observed: Observation["observed"],
): Gap[] {
  const gaps: Gap[] = [];
  const references = storedReferences(found) ?? [];
  resolveReferences(found.xr, references, [...observed.values()], gaps);
  return gaps;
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

/** In a handwritten file, the status may be an unquoted `True`, which is a boolean. */
export function hasTrueCondition(
  { object }: KubernetesObject,
  wanted: string,
): boolean {
  const { conditions } = objectOrEmpty(object["status"]);
  if (!Array.isArray(conditions)) return false;
  return conditions.some((condition) => {
    const { status, type } = objectOrEmpty(condition);
    return type === wanted && (status === "True" || status === true);
  });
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

/** Returns the object of each reference, and adds a gap for those that are missing or in another version. */
function resolveReferences(
  xr: KubernetesObject,
  references: readonly ResourceReference[],
  objects: readonly KubernetesObject[],
  gaps: Gap[],
): KubernetesObject[] {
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
  if (missing.length > 0)
    gaps.push({
      code: "export-incomplete",
      missingTypes: missing,
      message: `${xr.root.where}: the XR's resourceRefs list ${listed(missing.map((one) => describeReference({ ...one })))}, which the observed resources lack, so a deletion may be missed: export every referenced kind, or remove the reference to an object that does not exist`,
    });
  return [...resolved];
}

/** A handwritten file may omit the namespace, which Crossplane sets. */
function inScope(
  object: KubernetesObject,
  { namespace }: KubernetesObject,
): KubernetesObject {
  return object.namespace === "" && namespace !== ""
    ? withNamespace(object, namespace)
    : object;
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
