/** A namespaced kind that stands in for a managed resource: it stores any field. */
import { API_VERSION } from "./definitions.js";
import { create, list, waitFor } from "./kubectl.js";

export const WIDGET = { apiVersion: API_VERSION, kind: "Widget" };
export const [GROUP] = API_VERSION.split("/");

/** Does nothing if an earlier test file has defined the kind. */
export function defineWidget(): void {
  const name = `widgets.${GROUP}`;
  if (list("crd", `--field-selector=metadata.name=${name}`).length > 0) return;
  const openAPIV3Schema = {
    type: "object",
    "x-kubernetes-preserve-unknown-fields": true,
  };
  const crd = {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name },
    spec: {
      group: GROUP,
      scope: "Namespaced",
      names: { kind: WIDGET.kind, plural: "widgets" },
      versions: [
        {
          name: "v1",
          served: true,
          storage: true,
          schema: { openAPIV3Schema },
        },
      ],
    },
  };
  create(crd, {
    apiVersion: "rbac.authorization.k8s.io/v1",
    kind: "ClusterRole",
    metadata: {
      name: "function-wasm-test-widgets",
      labels: { "rbac.crossplane.io/aggregate-to-crossplane": "true" },
    },
    rules: [{ apiGroups: [GROUP], resources: ["widgets"], verbs: ["*"] }],
  });
  waitFor("Established", crd);
}
