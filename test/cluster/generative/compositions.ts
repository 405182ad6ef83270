/** The kinds and Compositions of the generative test. */
import { define } from "../definitions.js";
import { hookStep } from "../hook-step.js";
import { create, createNamespace, waitFor } from "../kubectl.js";
import { stepOf } from "../modules.js";
import { type Scope, WIDGET } from "./platform.js";

/** The kind that a tenant creates. */
export const KINDS: Record<Scope, string> = {
  "namespaced XR": "GeneratedApp",
  claim: "GeneratedLegacyAppClaim",
};

const [GROUP] = WIDGET.apiVersion.split("/");
const CONNECTIONS = "function-wasm-test-connections";

export function defineKinds(): void {
  defineWidget();
  createNamespace(CONNECTIONS);
  const pipeline = [
    { ...stepOf("replay-before"), step: "before" },
    hookStepWithWidgets(),
    { ...stepOf("replay-after"), step: "after" },
  ];
  define("GeneratedApp", "Namespaced", pipeline);
  define(
    "GeneratedLegacyApp",
    "Claim",
    pipeline,
    {},
    { writeConnectionSecretsToNamespace: CONNECTIONS },
  );
}

/**
 * The cookbook's hook step, with its policy rules duplicated for Widgets. Widgets are needed
 * because a ConfigMap cannot store a Secret reference.
 */
function hookStepWithWidgets() {
  const step = hookStep();
  step.input.compositionPolicy += step.input.compositionPolicy
    .replaceAll("core/ConfigMap", `${GROUP}/${WIDGET.kind}`)
    .replaceAll('"v1"', `"${WIDGET.apiVersion}"`);
  return step;
}

function defineWidget(): void {
  const openAPIV3Schema = {
    type: "object",
    "x-kubernetes-preserve-unknown-fields": true,
  };
  const crd = {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `widgets.${GROUP}` },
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
