/** Ordinary requests that the chart's admission policy must not affect. `hook-objects` tests its protection. */
import { randomBytes } from "node:crypto";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { type Api, connect } from "./api.js";
import { API_VERSION, define } from "./definitions.js";
import { setAdmissionKinds } from "./install.js";
import { create, createNamespace, kubectl, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { editorRole } from "./rbac.js";
import { encodeResponse, replayScript } from "./replay-module.js";
import { Tenant } from "./tenant.js";
import { defineWidget, GROUP, WIDGET } from "./widget.js";

const NAMESPACE = "function-wasm-test-ordinary";
/** A user, or an operator, with rights in one namespace. */
const EDITOR = "function-wasm-test-editor";
const OPERATOR = "function-wasm-test-operator";
const RESOURCE_NAME = "crossplane.io/composition-resource-name";
const CONFIG_MAP = { apiVersion: "v1", kind: "ConfigMap" };
const SECRET = { apiVersion: "v1", kind: "Secret" };
const LEASE = { apiVersion: "coordination.k8s.io/v1", kind: "Lease" };
const labels = { app: "web" };
const DEPLOYMENT = {
  apiVersion: "apps/v1",
  kind: "Deployment",
  spec: {
    replicas: 0,
    selector: { matchLabels: labels },
    template: {
      metadata: { labels },
      spec: { containers: [{ name: "web", image: "web" }] },
    },
  },
};
const RESERVED_NAMES = [
  "job-3f2b8c1e-7d4a-4e9b-a1c5-9e8d7c6b5a40",
  "preview-5e987ed6a1b2",
  "aws-123456789012",
  "backup-202612290214",
];
let api: Api;

await publishModules("replay-before");

beforeAll(async () => {
  define("OrdinaryApp", "Claim", [stepOf("replay-before")]);
  define("OrdinaryTask", "Namespaced", [stepOf("replay-before")]);
  defineWidget();
  createNamespace(NAMESPACE);
  create(...editorRole(EDITOR, NAMESPACE), ...editorRole(OPERATOR));
  api = await connect();
});
afterAll(() => api?.close());

const generatedName = () => `shop-${randomBytes(6).toString("hex")}`;

/** Sends a dry run, and throws if the API server refuses it. */
function tryCreate(user: string, object: object, ...flags: string[]): string {
  const args = ["create", "--dry-run=server", "--as", user, "-f", "-"];
  return kubectl([...args, ...flags], object);
}

/** What an operator such as External Secrets writes for a composed object: it copies the name and metadata. */
function childOfComposedObject(type: object, hasController = true) {
  const name = generatedName();
  const owner = {
    apiVersion: "external-secrets.io/v1",
    kind: "ExternalSecret",
    name,
    uid: "00000000-0000-4000-8000-000000000001",
    controller: true,
  };
  const metadata = {
    name,
    namespace: NAMESPACE,
    labels: { "crossplane.io/composite": "shop" },
    annotations: { [RESOURCE_NAME]: "database-login" },
    ownerReferences: hasController ? [owner] : [],
  };
  return { ...type, metadata };
}

describe("with the default values", () => {
  it.each(RESERVED_NAMES)("a user can name any other kind %s", (name) => {
    const metadata = { name, namespace: NAMESPACE };
    const types = [
      SECRET,
      LEASE,
      DEPLOYMENT,
      WIDGET,
      { apiVersion: "v1", kind: "ServiceAccount" },
      { apiVersion: "v1", kind: "Service", spec: { ports: [{ port: 80 }] } },
      { apiVersion: API_VERSION, kind: "OrdinaryTask", spec: {} },
      { apiVersion: API_VERSION, kind: "OrdinaryAppClaim", spec: {} },
    ];

    for (const type of types)
      expect(tryCreate(EDITOR, { ...type, metadata })).toContain("created");
    expect(() => tryCreate(EDITOR, { ...CONFIG_MAP, metadata })).toThrow(
      /reserved for Crossplane.*admissionPolicy\.kinds/u,
    );
  });

  it("a kubelet can create the Lease of a node whose name ends in 12 hexadecimal digits", () => {
    const name = "lke1234-5678-0a1b2c3d4e5f";
    const lease = {
      ...LEASE,
      metadata: { name, namespace: "kube-node-lease" },
    };

    expect(
      tryCreate(`system:node:${name}`, lease, "--as-group=system:nodes"),
    ).toContain("created");
  });

  it.each(["kube-system", "kube-public", "crossplane-system"])(
    "no name is reserved in %s",
    (namespace) => {
      const metadata = { name: generatedName(), namespace };
      const annotations = { [RESOURCE_NAME]: "any" };
      const object = { ...CONFIG_MAP, metadata: { ...metadata, annotations } };

      expect(tryCreate(OPERATOR, object)).toContain("created");
    },
  );

  it("an operator can copy the name and annotations of a composed object", () => {
    const service = { apiVersion: "v1", kind: "Service" };
    const children = [
      childOfComposedObject(SECRET),
      childOfComposedObject(SECRET, false),
      childOfComposedObject({ ...service, spec: { ports: [{ port: 80 }] } }),
      childOfComposedObject(CONFIG_MAP),
    ];

    for (const child of children)
      expect(tryCreate(OPERATOR, child)).toContain("created");
  });

  it.each([DEPLOYMENT, CONFIG_MAP])(
    "a user or a namespaced operator can edit the platform's $kind for a claim, and finish its deletion",
    async (type) => {
      const tenant = new Tenant("OrdinaryAppClaim", {
        script: { before: replayScript("before", encodeResponse({})) },
      });
      const { namespace } = tenant;
      create(...editorRole(EDITOR, namespace));
      const compose = (resources: object) => {
        const response = encodeResponse({ desired: { resources } });
        tenant.edit({ script: { before: replayScript("before", response) } });
      };
      const find = () =>
        list(type.kind, "-n", namespace, "-l", "crossplane.io/composite")[0];
      compose({ web: { resource: { ...type, metadata: { namespace } } } });
      await expect.poll(find).toBeDefined();
      const object = find();
      const editor = api.as(EDITOR);

      await editor.patch(object, { metadata: { annotations: { note: "1" } } });
      await editor.patch(object, {
        metadata: { finalizers: ["example.org/cleanup"] },
      });
      if (type === DEPLOYMENT) {
        const deployment = `deployment/${object.metadata.name}`;
        const asEditor = ["--as", EDITOR, "--namespace", namespace];
        kubectl(["rollout", "restart", deployment, ...asEditor]);
        kubectl(["set", "env", deployment, "DEBUG=1", ...asEditor]);
        await editor.patch(
          object,
          { status: { collisionCount: 1 } },
          "/status",
        );
      }
      compose({});
      await expect
        .poll(async () => (await api.get(object)).metadata.deletionTimestamp)
        .toBeDefined();
      await editor.patch(object, { metadata: { finalizers: null } });

      await expect.poll(() => api.get(object)).toBeUndefined();
    },
  );
});

describe("with more kinds", () => {
  const reserved = (type: object) => ({
    ...type,
    metadata: { name: RESERVED_NAMES[0], namespace: NAMESPACE },
  });
  const isRefused = (object: object, user = EDITOR) => {
    try {
      tryCreate(user, object);
      return false;
    } catch (error) {
      expect(error.message).toContain("admissionPolicy.kinds");
      return true;
    }
  };
  const task = { apiVersion: API_VERSION, kind: "OrdinaryTask", spec: {} };
  afterAll(() => setAdmissionKinds());

  it("covers a listed kind, but not the other kinds of its group", async () => {
    setAdmissionKinds(["core/Secret", `${GROUP}/Widget`]);

    await expect.poll(() => isRefused(reserved(WIDGET))).toBe(true);
    expect(isRefused(reserved(SECRET))).toBe(true);
    expect(isRefused(reserved(task))).toBe(false);
    expect(isRefused(reserved(CONFIG_MAP))).toBe(false);
  });

  it("lets External Secrets create a covered Secret only with a controller reference", () => {
    expect(isRefused(childOfComposedObject(SECRET), OPERATOR)).toBe(false);
    expect(isRefused(childOfComposedObject(SECRET, false), OPERATOR)).toBe(
      true,
    );
    expect(isRefused(childOfComposedObject(SECRET), EDITOR)).toBe(true);
  });

  it("covers a whole group", async () => {
    setAdmissionKinds([`${GROUP}/*`]);

    await expect.poll(() => isRefused(reserved(task))).toBe(true);
  });
});
