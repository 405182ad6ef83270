/** The identity of objects, and the scopes of well-known kinds, since there is no cluster to query. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped } from "../../common/errors.js";
import {
  objectOrEmpty,
  optionalText,
  path,
  textOrEmpty,
} from "../files/objects/fields.js";
import type {
  KubernetesObject,
  TypeMeta,
} from "../files/objects/kubernetes-object.js";

type Scope = "namespaced" | "cluster" | "unknown";

/** What the API server knows about one version of a kind. */
export interface KindDefinition {
  readonly schema: JsonObject;
  readonly scope: Scope;
  /** If false, `status` is an ordinary field. */
  readonly hasStatusSubresource: boolean;
  /** Set only if the API server does not serve this version: the versions that it serves. */
  readonly otherVersions?: readonly string[];
}

/**
 * Returns the definition of a kind, or null if the files have none.
 * @throws FileError file-invalid
 */
export type FindKind = (selector: TypeMeta) => KindDefinition | null;

/** Looks up the kinds that a pipeline uses. */
export interface Kinds {
  /**
   * Returns the definition of a resource's kind, or null if there is none.
   * @throws FileError file-invalid
   */
  find(resource: JsonObject): KindDefinition | null;
  /**
   * Returns the scope of a kind that a function requires.
   * @throws FileError file-invalid
   */
  scopeOfRequired(selector: TypeMeta): Scope;
}

type KindsByGroup = ReadonlyMap<string, readonly string[]>;

const NAMESPACED: KindsByGroup = new Map([
  [
    "",
    [
      "ConfigMap",
      "Endpoints",
      "LimitRange",
      "PersistentVolumeClaim",
      "Pod",
      "ResourceQuota",
      "Secret",
      "Service",
      "ServiceAccount",
    ],
  ],
  ["apps", ["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"]],
  ["autoscaling", ["HorizontalPodAutoscaler"]],
  ["batch", ["CronJob", "Job"]],
  ["gateway.networking.k8s.io", ["Gateway", "GRPCRoute", "HTTPRoute"]],
  ["networking.k8s.io", ["Ingress", "NetworkPolicy"]],
  ["policy", ["PodDisruptionBudget"]],
  ["protection.crossplane.io", ["Usage"]],
  ["rbac.authorization.k8s.io", ["Role", "RoleBinding"]],
]);

const CLUSTER_SCOPED: KindsByGroup = new Map([
  ["", ["Namespace", "Node", "PersistentVolume"]],
  ["apiextensions.crossplane.io", ["EnvironmentConfig", "Usage"]],
  ["apiextensions.k8s.io", ["CustomResourceDefinition"]],
  ["protection.crossplane.io", ["ClusterUsage"]],
  ["rbac.authorization.k8s.io", ["ClusterRole", "ClusterRoleBinding"]],
  ["scheduling.k8s.io", ["PriorityClass"]],
  ["storage.k8s.io", ["StorageClass"]],
]);

/** The groups of Crossplane 2's namespaced managed resources. */
const NAMESPACED_GROUP = /\.m\.(?:crossplane|upbound)\.io$/u;
/** The groups of the best-known providers' cluster-scoped managed resources. */
const CLUSTER_SCOPED_GROUP =
  /(?:^|\.)(?:aws|azure|gcp)\.upbound\.io$|^(?:helm|kubernetes)\.crossplane\.io$/u;

export function groupOf(apiVersion: string): string {
  return apiVersion.replace(/\/?[^/]*$/u, "");
}

/** Whether two resources have the same API group and kind. The version does not identify an object. */
export function isSameKind(a: JsonObject, b: JsonObject): boolean {
  return (
    a["kind"] === b["kind"] &&
    groupOf(textOrEmpty(a["apiVersion"])) ===
      groupOf(textOrEmpty(b["apiVersion"]))
  );
}

/** Whether a CRD or an XRD defines a kind, in any version. */
export function definesKind(
  { root }: KubernetesObject,
  { apiVersion, kind }: TypeMeta,
): boolean {
  return (
    optionalText(path(root, "spec", "names", "kind")) === kind &&
    optionalText(path(root, "spec", "group")) === groupOf(apiVersion)
  );
}

/** A key that is equal for the same object in any API version. */
export function identityOf({ apiVersion, kind, metadata }: JsonObject): string {
  const { name, namespace } = objectOrEmpty(metadata);
  const group = groupOf(textOrEmpty(apiVersion));
  return JSON.stringify([group, kind, textOrEmpty(namespace), name]);
}

/** Empty for an object from a handwritten file. */
export function storedUid({ metadata }: JsonObject): string {
  return textOrEmpty(objectOrEmpty(metadata)["uid"]);
}

/** For example `apps/v1 Deployment`, escaped. */
export function describeType({ apiVersion, kind }: TypeMeta): string {
  return escaped(`${apiVersion} ${kind}`, 600);
}

/** For example `ConfigMap team-a/settings`, escaped. */
export function describeResource(resource: JsonObject): string {
  const name = objectName(resource);
  return escaped(textOrEmpty(resource["kind"]) + (name && ` ${name}`), 600);
}

/** For example `team-a/settings`. Empty if the object has no name. */
export function objectName({ metadata }: JsonObject): string {
  const { name, namespace } = objectOrEmpty(metadata);
  const parts = [namespace, name].map(textOrEmpty).filter(Boolean);
  return textOrEmpty(name) && parts.join("/");
}

/** As `describeResource`, for an owner reference or a resource reference. */
export function describeReference(reference: JsonObject): string {
  return describeResource({
    kind: reference["kind"] ?? "",
    metadata: reference,
  });
}

/** The groups that the API server implements itself, without CRDs. */
const BUILT_IN_GROUP =
  /^[^.]*$|^(?:admissionregistration|apiextensions|apiregistration|certificates|coordination|discovery|events|flowcontrol\.apiserver|networking|node|rbac\.authorization|resource|scheduling|storage)\.k8s\.io$/u;

export function isBuiltInGroup(apiVersion: string): boolean {
  return BUILT_IN_GROUP.test(groupOf(apiVersion));
}

/** @param definition takes precedence over the well-known kinds */
export function scopeOfKind(
  apiVersion: string,
  kind: string,
  definition: KindDefinition | null,
): Scope {
  if (definition !== null && definition.scope !== "unknown")
    return definition.scope;
  const group = groupOf(apiVersion);
  if (NAMESPACED_GROUP.test(group))
    return kind === "ClusterProviderConfig" ? "cluster" : "namespaced";
  if (NAMESPACED.get(group)?.includes(kind)) return "namespaced";
  return CLUSTER_SCOPED_GROUP.test(group) ||
    CLUSTER_SCOPED.get(group)?.includes(kind)
    ? "cluster"
    : "unknown";
}
