/** What a tenant with the `edit` role can try on the objects of its hook. */
import type { Api } from "../api.js";
import type { KubeObject } from "../kubectl.js";
import { CONFIG_MAP, type Scope, WIDGET } from "./platform.js";
import { PIPELINE_NAME } from "./snapshot.js";

export interface TenantEdit {
  action: keyof typeof TENANT_ACTIONS;
  /** The platform's composition resource name that the tenant tries to take. */
  name: string;
}

/** @param object a reference of the XR, whose object may not exist */
type Action = (
  tenant: ReturnType<Api["as"]>,
  object: KubeObject,
  name: string,
) => Promise<unknown>;

const patching =
  (fields: (object: KubeObject, name: string) => object): Action =>
  (tenant, object, name) =>
    tenant.patch(object, fields(object, name));

const replacing =
  (annotations: (name: string) => Record<string, string>): Action =>
  async (tenant, object, name) => {
    await tenant.delete(object);
    const metadata = { ...object.metadata, annotations: annotations(name) };
    await tenant.create({ ...object, metadata });
  };

function body({ kind }: KubeObject, fields: object) {
  return { [kind === WIDGET.kind ? "spec" : "data"]: fields };
}

export const TENANT_ACTIONS = {
  "change the resource name": patching((_, name) => ({
    metadata: { annotations: { [PIPELINE_NAME]: name } },
  })),
  "remove the resource name": patching(() => ({
    metadata: { annotations: null },
  })),
  "replace with another resource name": replacing((name) => ({
    [PIPELINE_NAME]: name,
  })),
  "replace without a resource name": replacing(() => ({})),
  delete: (tenant, object) => tenant.delete(object),
  enlarge: patching((object) => body(object, { padding: "x".repeat(900_000) })),
  "remove the labels and the owner": patching(() => ({
    metadata: { labels: null, ownerReferences: null },
  })),
  "add a finalizer": patching(() => ({
    metadata: { finalizers: ["example.org/hold"] },
  })),
  "break the object": patching(({ kind }) =>
    kind === CONFIG_MAP.kind
      ? { immutable: true }
      : { spec: { writeConnectionSecretToRef: { name: "db-admin" } } },
  ),
} satisfies Record<string, Action>;

const ALL_ACTIONS = Object.keys(TENANT_ACTIONS);

/**
 * The actions to try. The author of a namespaced XR may edit its objects, as it may edit the XR's
 * references, so only the first five actions must leave no trace there.
 */
export function actionsFor(scope: Scope) {
  return scope === "claim" ? ALL_ACTIONS : ALL_ACTIONS.slice(0, 5);
}
