/** Kinds, and the scopes of the well-known ones. `render` has no cluster to look them up in. */
import type { JsonObject } from "@bufbuild/protobuf";

import { textOrEmpty } from "../files/fields.js";

type Scope = "namespaced" | "cluster" | "unknown";

/** One version of a kind. */
export interface SchemaSelector {
  readonly apiVersion: string;
  readonly kind: string;
}

/** What the API server knows about one version of a kind. */
export interface KindDefinition {
  readonly schema: JsonObject;
  readonly scope: Scope;
  /** If false, `status` is an ordinary field. */
  readonly hasStatusSubresource: boolean;
}

/**
 * Returns the definition of a kind, or null if the files have none.
 * @throws FileError file-invalid
 */
export type FindKind = (selector: SchemaSelector) => KindDefinition | null;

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
