/** The kinds that the generated responses compose, and the files that describe them to the commands. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { vi } from "vitest";

import type { Api } from "../api.js";
import { API_VERSION, define } from "../definitions.js";
import { create, kubectl, labelled, waitFor } from "../kubectl.js";
import { stepOf } from "../modules.js";
import { replayScript } from "../replay-module.js";
import { defineWidget, GROUP } from "../widget.js";
import { inWorkspace } from "../workspace.js";

export const SCOPES = [
  "namespaced XR",
  "legacy XR",
  "Operation",
  "cluster-scoped XR",
] as const;
export type Scope = (typeof SCOPES)[number];

export const KINDS: Record<Scope, string> = {
  "namespaced XR": "PlannedApp",
  "legacy XR": "PlannedLegacyApp",
  Operation: "Operation",
  "cluster-scoped XR": "PlannedClusterApp",
};

/** A kind with a strict schema and two versions, like a managed resource. */
export const GADGET = { apiVersion: API_VERSION, kind: "Gadget" };
export const OTHER_GADGET_VERSION = `${GROUP}/v1beta1`;
export const CONNECTIONS = "function-wasm-test-planned-connections";

const object = (properties: object, required?: string[]) => ({
  type: "object",
  properties,
  required,
});
const STRING = { type: "string" };
const GADGET_SCHEMA = object(
  {
    spec: object(
      {
        forProvider: object(
          {
            region: { type: "string", enum: ["eu", "us"] },
            size: { type: "integer", minimum: 1, default: 10 },
            note: { type: "string", nullable: true },
            id: { type: "string", pattern: "^[a-z]+$" },
            tags: { type: "object", additionalProperties: STRING },
            opaque: { type: "object" },
            rules: {
              type: "array",
              "x-kubernetes-list-type": "map",
              "x-kubernetes-list-map-keys": ["name"],
              items: object({ name: STRING, port: { type: "integer" } }, [
                "name",
              ]),
            },
          },
          ["region"],
        ),
      },
      ["forProvider"],
    ),
    status: object({ phase: STRING }),
  },
  ["spec"],
);

export function pipeline() {
  return [{ ...stepOf("replay-hook"), step: "generated" }];
}

export function defineKinds(): void {
  defineWidget();
  const crd = {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `gadgets.${GROUP}` },
    spec: {
      group: GROUP,
      scope: "Namespaced",
      names: { kind: GADGET.kind, plural: "gadgets" },
      versions: ["v1", "v1beta1"].map((name) => ({
        name,
        served: true,
        storage: name === "v1",
        subresources: { status: {} },
        schema: { openAPIV3Schema: GADGET_SCHEMA },
      })),
    },
  };
  create(crd, {
    apiVersion: "rbac.authorization.k8s.io/v1",
    kind: "ClusterRole",
    metadata: {
      name: "function-wasm-test-gadgets",
      labels: { "rbac.crossplane.io/aggregate-to-crossplane": "true" },
    },
    rules: [
      { apiGroups: [GROUP], resources: ["gadgets"], verbs: ["*"] },
      { apiGroups: [""], resources: ["services"], verbs: ["*"] },
    ],
  });
  waitFor("Established", crd);
  define(KINDS["namespaced XR"], "Namespaced", pipeline());
  define(KINDS["cluster-scoped XR"], "Cluster", pipeline());
  define(
    KINDS["legacy XR"],
    "Claim",
    pipeline(),
    {},
    { writeConnectionSecretsToNamespace: CONNECTIONS },
  );
}

/** Exports the definitions from the cluster, as a user would. */
export async function exportDefinitions(api: Api): Promise<void> {
  const save = (file: string, text: string) => {
    const path = definitionFile(file);
    mkdirSync(join(path, ".."), { recursive: true });
    writeFileSync(path, text);
  };
  const get = (...args: string[]) => kubectl(["get", ...args, "-o", "json"]);
  for (const kind of Object.values(KINDS)) {
    if (kind === KINDS.Operation) continue;
    const name = kind.toLowerCase();
    save(`${kind}-composition.yaml`, get("composition", name));
    save(`${kind}-xrd.yaml`, get("xrd", `${name}s.${GROUP}`));
  }
  save("crds.yaml", get("crd", `gadgets.${GROUP}`, `widgets.${GROUP}`));
  const core = JSON.stringify(await api.getPath("/openapi/v3/api/v1"));
  save("core/v1.json", core);
  save("all/v1.json", core);
  for (const version of ["v1", "v1beta1"])
    save(
      `all/example-${version}.json`,
      JSON.stringify(await api.getPath(`/openapi/v3/apis/${GROUP}/${version}`)),
    );
}

export function definitionFile(name: string): string {
  return inWorkspace("planned", name);
}

/** Whether Crossplane reconciles Operations, which it does only with `--enable-operations`. */
export async function runsOperations(api: Api): Promise<boolean> {
  const [step] = pipeline();
  step.input.config = { script: replayScript("hook", new Uint8Array()) };
  const operation = {
    apiVersion: "ops.crossplane.io/v1alpha1",
    kind: KINDS.Operation,
    metadata: { name: "function-wasm-test-probe" },
    spec: { mode: "Pipeline", pipeline: [step] },
  };
  await api.create(labelled(operation));
  const hasStatus = async () => (await api.get(operation)).status !== undefined;
  const isReconciled = await vi
    .waitUntil(hasStatus, { timeout: 30_000, interval: 500 })
    .catch(() => false);
  await api.delete(operation);
  return isReconciled;
}
