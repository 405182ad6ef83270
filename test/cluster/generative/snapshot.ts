/**
 * The cluster state of one XR and its namespaces, without the names, UIDs and times that differ
 * between an XR and its control.
 */
import type { KubeObject } from "../kubectl.js";
import { KEPT_VALUE, KEPT_VALUES } from "../replay-module.js";

export const PIPELINE_NAME = "crossplane.io/composition-resource-name";

export interface Snapshot {
  /**
   * Objects keyed by kind, namespace and name. The hash in a generated name is replaced by the
   * composition resource name.
   */
  objects: Record<string, KubeObject>;
  /** The resourceVersion of each object, which also reveals a write that was reverted. */
  versions: Record<string, string>;
  /** The XR's resourceRefs, keyed like `objects`. */
  references: Record<
    string,
    { apiVersion: string; kind: string; namespace?: string }
  >;
  /** The XR and the claim, if they exist. */
  owners: Record<string, Owner>;
}

export interface Owner {
  metadata: object;
  spec: object;
  status: object;
  conditions: Record<
    string,
    { status: string; reason: string; message?: string }
  >;
}

export function snapshotOf(
  { xr, claim, objects },
  namespaces: Record<string, string>,
): Snapshot {
  const replacements = [
    ...objects.map(generatedName).filter(Boolean),
    ...(xr
      ? [
          [xr.metadata.uid, "$XR_UID"],
          [xr.metadata.name, "$XR"],
        ]
      : []),
    ...(claim ? [[claim.metadata.uid, "$CLAIM_UID"]] : []),
    ...Object.entries(namespaces).map(([placeholder, name]) => [
      name,
      placeholder,
    ]),
  ];
  const normalize = (value: object) =>
    JSON.parse(
      replacements.reduce(
        (text, [from, to]) => text.replaceAll(from, () => to),
        JSON.stringify(value).replace(KEPT_VALUES, KEPT_VALUE),
      ),
    );

  const snapshot: Snapshot = {
    objects: {},
    versions: {},
    references: {},
    owners: {},
  };
  for (const each of objects) {
    const object = normalize({ ...each, metadata: stableMetadata(each) });
    const key = keyOf({ kind: object.kind, ...object.metadata });
    snapshot.objects[key] = object;
    snapshot.versions[key] = each.metadata.resourceVersion;
  }
  for (const each of (xr?.spec.crossplane ?? xr?.spec)?.resourceRefs ?? []) {
    const reference = normalize({ namespace: xr.metadata.namespace, ...each });
    snapshot.references[keyOf(reference)] = reference;
  }
  if (xr) snapshot.owners["XR"] = normalize(ownerOf(xr));
  if (claim) snapshot.owners["claim"] = normalize(ownerOf(claim));
  return snapshot;
}

function keyOf({ kind, namespace = "", name }): string {
  return `${kind} ${namespace}/${name}`;
}

/** The hash in an object's generated name, and its replacement in JSON text. */
function generatedName({ metadata }: KubeObject): [string, string] | undefined {
  const hash = /(?<=-)[0-9a-f]{12}$/u.exec(metadata.name)?.[0];
  const name = JSON.stringify(`<${metadata.annotations?.[PIPELINE_NAME]}>`);
  return hash === undefined ? undefined : [hash, name.slice(1, -1)];
}

function stableMetadata({ metadata }: KubeObject): object {
  return omit(
    metadata,
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "managedFields",
  );
}

function ownerOf(object): Owner {
  const spec = omit(object.spec, "hook", "script", "resourceRefs");
  if (spec.crossplane) spec.crossplane = omit(spec.crossplane, "resourceRefs");
  const conditions = (object.status?.conditions ?? [])
    // The state of Crossplane's circuit breaker depends on timing.
    .filter(({ type }) => type !== "Responsive")
    .map(({ type, status, reason, message }) => [
      type,
      { status, reason, message },
    ]);
  return {
    metadata: stableMetadata(object),
    spec,
    status: omit(object.status ?? {}, "conditions", "connectionDetails"),
    conditions: Object.fromEntries(conditions),
  };
}

export function omit<T extends object>(object: T, ...keys: string[]): T {
  return Object.fromEntries(
    Object.entries(object).filter(([key]) => !keys.includes(key)),
  ) as T;
}
