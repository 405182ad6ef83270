import type { Api } from "../api.js";
import { API_VERSION } from "../definitions.js";
import { labelled } from "../kubectl.js";
import { stepOf } from "../modules.js";
import { editorRole } from "../rbac.js";
import { encodeResponse, replayScript } from "../replay-module.js";
import { KINDS } from "./compositions.js";
import { type Hook, hookScript } from "./hook.js";
import {
  bystanders,
  CONFIG_MAP,
  PLATFORM,
  type PlatformState,
  responseAfterHook,
  responseBeforeHook,
  type Scope,
  SECRET_KIND,
  TENANT,
  WIDGET,
} from "./platform.js";
import { PIPELINE_NAME, type Snapshot, snapshotOf } from "./snapshot.js";
import { TENANT_ACTIONS, type TenantEdit } from "./tenant-edits.js";

const USER = "function-wasm-test-tenant";
let count = 0;

/**
 * A test environment: a tenant namespace and a platform namespace, with at most one XR or claim at
 * a time.
 */
export class Site {
  readonly #api: Api;
  readonly #namespaces: Record<string, string>;
  #scope: Scope;
  /** The namespaced XR or the claim. */
  #object;
  /** The XR. For a claim, it is undefined until Crossplane has created it. */
  #composite;
  #step = 0;

  private constructor(api: Api) {
    const prefix = `function-wasm-test-site-${++count}`;
    this.#api = api;
    this.#namespaces = {
      [TENANT]: `${prefix}-tenant`,
      [PLATFORM]: `${prefix}-platform`,
    };
  }

  static async open(api: Api): Promise<Site> {
    const site = new Site(api);
    for (const name of Object.values(site.#namespaces)) {
      await api.create(
        labelled({ apiVersion: "v1", kind: "Namespace", metadata: { name } }),
      );
      for (const object of bystanders(name)) await api.create(object);
    }
    for (const object of editorRole(USER, site.#namespaces[TENANT]))
      await api.create(object);
    return site;
  }

  async create(
    scope: Scope,
    name: string,
    platform: PlatformState,
  ): Promise<void> {
    const metadata = { name, namespace: this.#namespaces[TENANT] };
    this.#scope = scope;
    this.#object = { apiVersion: API_VERSION, kind: KINDS[scope], metadata };
    this.#composite = scope === "claim" ? undefined : this.#object;
    this.#step = 0;
    const spec = { script: this.#platformScripts(platform) };
    if (scope === "claim")
      spec.writeConnectionSecretToRef = { name: "connection" };
    await this.#api.create({ ...this.#object, spec });
  }

  /** Changes the platform's state and sets or removes the hook, in one edit. */
  async edit(platform: PlatformState, hook?: Hook): Promise<void> {
    this.#step += 1;
    const spec = {
      hook: hook ? { ref: stepOf("replay-hook").input.module.oci.ref } : null,
      script: {
        ...this.#platformScripts(platform),
        hook: hook ? hookScript(this.#resolve(hook)) : null,
      },
    };
    await this.#api.patch(this.#object, { spec });
  }

  /** Tries an edit, as the tenant, on each reference in its namespace that is not the platform's. */
  async editAsTenant({ action, name }: TenantEdit): Promise<void> {
    const namespace = this.#namespaces[TENANT];
    const { spec } = await this.#getComposite();
    const references = (spec.crossplane ?? spec).resourceRefs.filter(
      (reference) => (reference.namespace ?? namespace) === namespace,
    );
    for (const { apiVersion, kind, name: objectName } of references) {
      const object = {
        apiVersion,
        kind,
        metadata: { namespace, name: objectName },
      };
      const stored = await this.#api.get(object);
      if (
        stored &&
        !stored.metadata.annotations?.[PIPELINE_NAME]?.startsWith("hook-")
      )
        continue;
      await TENANT_ACTIONS[action](this.#api.as(USER), object, name).catch(
        (error) => {
          // A missing RBAC rule would make the edit prove nothing.
          if (/is forbidden: User/u.test(error.message)) throw error;
        },
      );
    }
  }

  async delete(): Promise<void> {
    await this.#api.delete(this.#object);
  }

  /** The XR's Synced condition, or undefined until Crossplane has reconciled the last edit. */
  async synced(): Promise<{ status: string; message?: string } | undefined> {
    const xr = await this.#getComposite();
    const synced = xr?.status?.conditions?.find(
      ({ type }) => type === "Synced",
    );
    if (synced === undefined || xr.spec.script.step !== this.#step)
      return undefined;
    if (synced.observedGeneration !== xr.metadata.generation) return undefined;
    // If the XR is edited during a reconcile that then completes, the condition has the new
    // generation but describes the old spec.
    const reachedEnd =
      synced.status === "True" ||
      synced.message.startsWith("Unsynced resources");
    return reachedEnd && xr.status.step !== this.#step ? undefined : synced;
  }

  async snapshot(): Promise<Snapshot> {
    const [xr, claim, objects] = await Promise.all([
      this.#getComposite(),
      this.#scope === "claim" ? this.#api.get(this.#object) : undefined,
      this.#objects(),
    ]);
    return snapshotOf({ xr, claim, objects }, this.#namespaces);
  }

  /**
   * Removes the objects that a failed case left behind, including finalizers that would block the
   * cleanup.
   */
  async abandon(): Promise<void> {
    await this.delete();
    for (const object of await this.#objects())
      if (object.metadata.finalizers?.some((name) => name.includes("/")))
        await this.#api.patch(object, { metadata: { finalizers: null } });
  }

  async #getComposite() {
    if (this.#composite === undefined && this.#object !== undefined) {
      const ref = (await this.#api.get(this.#object))?.spec.resourceRef;
      this.#composite = ref && { ...ref, metadata: { name: ref.name } };
    }
    return this.#composite && this.#api.get(this.#composite);
  }

  /**
   * Lists the ConfigMaps, Secrets and Widgets in both namespaces. Writes to other kinds or
   * namespaces show in the XR's resourceRefs, which Crossplane updates first.
   */
  async #objects() {
    const lists = Object.values(this.#namespaces).flatMap((namespace) =>
      [CONFIG_MAP, SECRET_KIND, WIDGET].map(({ apiVersion, kind }) =>
        this.#api.list(apiVersion, kind, namespace),
      ),
    );
    // Kubernetes adds this ConfigMap to each namespace.
    return (await Promise.all(lists))
      .flat()
      .filter(({ metadata }) => metadata.name !== "kube-root-ca.crt");
  }

  #platformScripts(platform: PlatformState) {
    const encode = (response: object) =>
      encodeResponse(this.#resolve(response));
    return {
      step: this.#step,
      before: replayScript(
        "before",
        encode(responseBeforeHook(this.#scope, platform, this.#step)),
      ),
      after: replayScript("after", encode(responseAfterHook())),
    };
  }

  /** Replaces the namespace placeholders. */
  #resolve<T>(value: T): T {
    let text = JSON.stringify(value);
    for (const [placeholder, name] of Object.entries(this.#namespaces))
      text = text.replaceAll(placeholder, name);
    return JSON.parse(text);
  }
}
