/** The kinds and Compositions of the generative test. */
import { define } from "../definitions.js";
import { hookStepWith } from "../hook-step.js";
import { createNamespace } from "../kubectl.js";
import { stepOf } from "../modules.js";
import { defineWidget, WIDGET } from "../widget.js";
import { type Scope, SECRET_KIND } from "./platform.js";

/** The kind that a tenant creates. */
export const KINDS: Record<Scope, string> = {
  "namespaced XR": "GeneratedApp",
  claim: "GeneratedLegacyAppClaim",
};

const CONNECTIONS = "function-wasm-test-connections";

export function defineKinds(): void {
  defineWidget();
  createNamespace(CONNECTIONS);
  const pipeline = [
    { ...stepOf("replay-before"), step: "before" },
    hookStepWith(WIDGET, SECRET_KIND),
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
