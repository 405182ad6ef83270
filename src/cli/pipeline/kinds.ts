/** The scopes of well-known kinds. `render` has no cluster to look them up in. */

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

export function scopeOfKind(
  apiVersion: string,
  kind: string,
): "namespaced" | "cluster" | "unknown" {
  const group = groupOf(apiVersion);
  if (NAMESPACED_GROUP.test(group))
    return kind === "ClusterProviderConfig" ? "cluster" : "namespaced";
  if (NAMESPACED.get(group)?.includes(kind)) return "namespaced";
  return CLUSTER_SCOPED_GROUP.test(group) ||
    CLUSTER_SCOPED.get(group)?.includes(kind)
    ? "cluster"
    : "unknown";
}
