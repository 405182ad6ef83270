import type { KubeObject } from "./kubectl.js";
import { GROUP } from "./widget.js";

const RBAC = "rbac.authorization.k8s.io";

/**
 * A role and its binding that let a user write the built-in kinds that Crossplane composes, and the
 * tests' own kinds: in one namespace as a tenant may, or in all as a controller may.
 */
export function editorRole(user: string, namespace?: string): KubeObject[] {
  const apiVersion = `${RBAC}/v1`;
  const kind = namespace === undefined ? "ClusterRole" : "Role";
  const metadata = { name: user, namespace };
  const apiGroups = ["", "apps", "coordination.k8s.io", GROUP];
  return [
    {
      apiVersion,
      kind,
      metadata,
      rules: [{ apiGroups, resources: ["*"], verbs: ["*"] }],
    },
    {
      apiVersion,
      kind: `${kind}Binding`,
      metadata,
      roleRef: { apiGroup: RBAC, kind, name: user },
      subjects: [{ apiGroup: RBAC, kind: "User", name: user }],
    },
  ];
}
