/** A tenant: a namespace with one XR or claim, whose hook runs a script. */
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
}

let count = 0;

export class Tenant {
  readonly namespace = `function-wasm-test-${++count}`;
  readonly #object: KubeObject;

  /** Creates the XR or claim without a hook, and waits for the platform's resources. */
  constructor(kind: string) {
    const metadata = { name: "shop", namespace: this.namespace };
    this.#object = { apiVersion: API_VERSION, kind, metadata };
    createNamespace(this.namespace);
    create({ ...this.#object, spec: {} });
    waitFor("Ready", this.#object);
  }

  setHook(script: object, ref = stepOf("scripted").input.module.oci.ref): void {
    const patch = JSON.stringify({ spec: { hook: { ref }, script } });
    kubectl(["patch", "--type", "merge", "-p", patch, "-f", "-"], this.#object);
  }

  /** A condition of the XR; for a claim, of the claim's XR. */
  condition(type: string): Condition | undefined {
    const get = (object: object) =>
      JSON.parse(kubectl(["get", "-o", "json", "-f", "-"], object));
    const own = get(this.#object);
    const ref = own.spec.resourceRef;
    const xr = ref ? get({ ...ref, metadata: { name: ref.name } }) : own;
    return xr.status.conditions.find((each: Condition) => each.type === type);
  }

  /** The ConfigMap that is composed under a pipeline name. */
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
}
