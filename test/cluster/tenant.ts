/** A tenant: a namespace with one XR or claim, whose hook runs a script. */
import { randomBytes } from "node:crypto";

import { onTestFinished } from "vitest";

import { API_VERSION } from "./definitions.js";
import {
  create,
  createNamespace,
  kubectl,
  type KubeObject,
  list,
  waitFor,
} from "./kubectl.js";
import { stepOf } from "./modules.js";

interface Condition {
  type: string;
  status: string;
  message?: string;
  observedGeneration?: number;
}

export class Tenant {
  readonly namespace = `function-wasm-test-${randomBytes(4).toString("hex")}`;
  readonly #object: KubeObject;

  /** Creates the XR or claim without a hook, and waits for the platform's resources. */
  constructor(kind: string, spec: object = {}, labels = {}) {
    const metadata = { name: "shop", namespace: this.namespace, labels };
    this.#object = { apiVersion: API_VERSION, kind, metadata };
    createNamespace(this.namespace);
    // Clean up after the test, because the XR's reconciles would slow down later tests.
    onTestFinished(() => {
      kubectl(["delete", "namespace", this.namespace, "--wait=false"]);
    });
    create({ ...this.#object, spec });
    waitFor("Ready", this.#object);
  }

  setHook(script: object, ref = stepOf("scripted").input.module.oci.ref): void {
    this.edit({ hook: { ref }, script });
  }

  /** Merges fields into the spec of the XR or claim. */
  edit(spec: object): void {
    const patch = JSON.stringify({ spec });
    kubectl(["patch", "--type", "merge", "-p", patch, "-f", "-"], this.#object);
  }

  /** A condition of the XR; for a claim, of the claim's XR. */
  condition(type: string): Condition | undefined {
    const conditions: Condition[] = this.composite().status.conditions;
    return conditions.find((each) => each.type === type);
  }

  /** Returns the composed ConfigMap with this composition resource name. */
  composed(name: string): KubeObject | undefined {
    return list("configmaps", "-n", this.namespace).find(
      ({ metadata }) =>
        metadata.annotations?.["crossplane.io/composition-resource-name"] ===
        name,
    );
  }

  /** The events of the XR or claim that match a field selector. */
  events(selector: string): KubeObject[] {
    const fields = `involvedObject.kind=${this.#object.kind},${selector}`;
    return list("events", "-n", this.namespace, "--field-selector", fields);
  }

  /** The XR; for a claim, the claim's XR. */
  composite() {
    const get = (kind: string, name: string) => {
      const object = `${kind}.v1.example.crossplane.io/${name}`;
      return JSON.parse(
        kubectl(["get", object, "-n", this.namespace, "-o", "json"]),
      );
    };
    const own = get(this.#object.kind, this.#object.metadata.name);
    const ref = own.spec.resourceRef;
    return ref ? get(ref.kind, ref.name) : own;
  }
}
