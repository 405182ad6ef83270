import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { createResponseCache } from "../../../src/function/index.js";
import { fakeLoader, realClock, recordingMetrics } from "../fixtures.js";
import {
  configMap,
  namespacedXr,
  object,
} from "../response-policy/pipeline.js";
import { adding, PERMIT_ALL, useHook } from "./hook.js";

const call = useHook();

const PASSWORD = "hunter2-password";
const secret = (kind = "Secret", password = PASSWORD) => ({
  apiVersion: "v1",
  kind,
  metadata: { name: "db" },
  stringData: { password },
});
const details = { password: new TextEncoder().encode(PASSWORD) };
const wrapping = (manifest) => ({
  resource: {
    apiVersion: "kubernetes.example.org/v1",
    kind: "Object",
    metadata: { labels: {} },
    spec: { forProvider: { manifest, visible: "yes" } },
  },
});

const FORMS = {
  "a Secret": secret(),
  "a Secret with a lower-case kind": secret("secret"),
  "a SecretList": {
    kind: "SecretList",
    items: [{ stringData: { password: PASSWORD } }],
  },
  "a Secret in a list": [configMap().resource, secret()],
  "a Secret in JSON text": JSON.stringify(secret()),
  "a Secret in doubly encoded JSON": JSON.stringify({
    manifest: JSON.stringify(secret()),
  }),
  "a Secret in YAML text": `apiVersion: v1\nkind: 'Secret'\nstringData:\n  password: ${PASSWORD}\n`,
};

const everywhere = (form) => {
  const state = {
    composite: {
      resource: { ...namespacedXr.resource, status: { form } },
      connectionDetails: details,
    },
    resources: {
      secret: { resource: secret() },
      object: { ...wrapping(form), connectionDetails: details, ready: 1 },
    },
  };
  const required = { all: { items: [wrapping(form)] } };
  return {
    observed: state,
    desired: state,
    context: { whole: form, nested: { form, visible: "yes" } },
    requiredResources: required,
    extraResources: required,
  };
};

describe("function/restricted secrets", () => {
  it.each(Object.entries(FORMS))(
    "removes %s from the module's request, and restores it in the response",
    async (_, form) => {
      const { refusal, response, seen, seenBytes, sent } = await call({
        request: everywhere(form),

        module: adding({ "hook-a": configMap() }),
      });

      expect(seenBytes.includes("hunter2")).toBe(false);
      expect(Object.keys(seen.observed.resources)).toEqual(["object"]);
      expect(seen.desired.resources.object).toMatchObject({
        ready: 1,
        resource: { spec: { forProvider: { visible: "yes" } } },
      });
      expect(seen.context.nested.visible).toBe("yes");
      expect(seen.requiredResources.all.items).toHaveLength(1);
      expect(refusal).toBe("");
      const { "hook-a": added, ...resources } = response.desired.resources;
      expect(added.resource).toEqual(configMap().resource);
      expect({ ...response.desired, resources }).toEqual(sent.desired);
      expect(response.context).toEqual(sent.context);
    },
  );

  it("hides a Secret in the config that configFrom copies from the XR", async () => {
    const composite = {
      resource: {
        ...namespacedXr.resource,
        status: { config: { secret: secret(), size: 1 } },
      },
    };

    const { seen } = await call({
      request: { observed: { composite } },
      input: { configFrom: "status.config" },
    });

    expect(seen.input.config).toEqual({ size: 1 });
  });

  it("hides nothing without the restricted profile", async () => {
    const { seen, sent } = await call({
      request: everywhere(secret()),
      input: { profile: null },
    });

    expect(seen).toEqual(sent);
  });

  it("keeps references to Secrets visible", async () => {
    const spec = {
      resourceRefs: [{ apiVersion: "v1", kind: "Secret", name: "db" }],
      text: "ref: {kind: Secret}",
    };
    const composite = { resource: { ...namespacedXr.resource, spec } };

    const { seen, sent } = await call({ request: { observed: { composite } } });

    expect(seen).toEqual(sent);
  });

  it("restores secrets in objects that the module modified", async () => {
    const module = ({ context, desired }) => {
      desired.resources.object.resource.metadata.labels.team = "a";
      desired.composite.resource.status.phase = "done";
      desired.composite.connectionDetails.url = Uint8Array.of(1);
      context.nested.visible = "changed";
    };

    const { refusal, response, sent } = await call({
      request: everywhere(secret()),
      module,
    });

    module(sent);
    expect(refusal).toBe("");
    expect([response.desired, response.context]).toEqual([
      sent.desired,
      sent.context,
    ]);
  });

  const manifestOf = ({ desired }) =>
    desired.resources.object.resource.spec.forProvider;
  it.each([
    {
      name: "a Secret",
      edit: ({ desired }) =>
        (desired.resources.secret = { resource: secret("Secret", "own") }),
    },
    {
      name: "a nested Secret",
      edit: (response) =>
        (manifestOf(response).manifest = configMap().resource),
    },
    {
      name: "a nested Secret by setting it to null",
      edit: (response) => (manifestOf(response).manifest = null),
    },
    {
      name: "an object that contains a Secret",
      edit: ({ desired }) => delete desired.resources.object.resource.spec,
    },
    {
      name: "a resource that contains a Secret",
      edit: ({ desired }) => delete desired.resources.object,
    },
    {
      name: "a list that contains a Secret",
      form: [secret()],
      edit: (response) => manifestOf(response).manifest.push(1),
    },
    {
      name: "the XR's connection detail",
      edit: ({ desired }) =>
        (desired.composite.connectionDetails.password = Uint8Array.of(1)),
    },
    {
      name: "a context key whose value is a Secret",
      edit: ({ context }) => (context.whole = "own"),
    },
    {
      name: "a context key whose value contains a Secret",
      edit: ({ context }) => delete context.nested,
    },
  ])(
    "refuses to overwrite or remove $name",
    async ({ edit, form = secret() }) => {
      const { refusal, response, sent } = await call({
        request: everywhere(form),
        module: (own) => void edit(own),
      });

      expect(refusal).toContain("(hidden-secret)");
      expect([response.desired, response.context]).toEqual([
        sent.desired,
        sent.context,
      ]);
    },
  );

  it("hides and restores Secrets at any position", async () => {
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom(
          null,
          true,
          1.5,
          "",
          "é",
          "secret",
          ...Object.values(FORMS),
        ),
        fc.array(tie("value"), { maxLength: 3 }),
        fc.dictionary(
          fc.constantFrom("a", "b", "kind", "toString"),
          tie("value"),
          { noNullPrototype: true },
        ),
      ),
    }));
    await fc.assert(
      fc.property(value, async (form) => {
        const module = ({ context, desired }) => {
          manifestOf({ desired }).visible = context.nested.visible = "changed";
        };

        const { response, seenBytes, sent } = await call({
          request: everywhere(form),
          module,
        });

        module(sent);
        expect(seenBytes.includes("hunter2")).toBe(false);
        expect([response.desired, response.context]).toEqual([
          sent.desired,
          sent.context,
        ]);
      }),
    );
  });

  it("still delivers granted credentials, and no others", async () => {
    const manifest = Buffer.from("abi: 1\nrequires: { credentials: [db] }\n");
    const credential = {
      source: { case: "credentialData", value: { data: details } },
    };

    const { seen } = await call({
      operator: PERMIT_ALL,
      input: { module: { type: "Path", from: "spec.hook" } },
      request: {
        observed: {
          composite: {
            resource: {
              ...namespacedXr.resource,
              spec: { hook: "greeter.wasm" },
            },
          },
        },
        credentials: { db: credential, other: credential },
      },
      options: {
        loader: fakeLoader({
          form: "file",
          bytes: manifest,
          digest: `sha256:${"1".repeat(64)}`,
        }),
      },
    });

    expect(Object.keys(seen.credentials)).toEqual(["db"]);
    expect(
      Buffer.from(seen.credentials.db.source.value.data.password).toString(),
    ).toBe(PASSWORD);
  });

  it("restores a rotated secret into a cached response, and checks that response again", async () => {
    let runs = 0;
    const engine = {
      hashRequest: (bytes) =>
        Promise.resolve({
          key: Buffer.from(bytes).toString("hex"),
          observed: "o",
          input: "i",
        }),
      run: () => Promise.resolve(((runs += 1), new Uint8Array())),
    };
    const responseCache = createResponseCache(1 << 20, {
      engine,
      clock: realClock,
      metrics: recordingMetrics(),
    });
    const callWith = (password) =>
      call({
        input: { responseCache: { maxAge: "1h" } },
        request: {
          desired: {
            resources: { db: { resource: secret("Secret", password) } },
          },
        },
        options: { responseCache },
      });

    await callWith("hunter2-old");
    const { response, sent } = await callWith("hunter2-new");

    expect(runs).toBe(1);
    expect(response.desired).toEqual(sent.desired);
  });
});

describe("function/restricted required resources", () => {
  const items = [
    configMap({ name: "own", namespace: "team-a", labels: { team: "a" } }),
    configMap({ name: "shared", namespace: "platform" }),
    configMap({ name: "foreign", namespace: "team-b", labels: { team: "b" } }),
    object("apiextensions.crossplane.io/v1beta1", "EnvironmentConfig", {
      name: "environment",
    }),
    object("v1", "Secret", { name: "secret", namespace: "team-a" }),
  ];
  const permit = (condition) =>
    `permit (principal, action == Action::"requireResource", resource) when { ${condition} };`;
  const OWN_NAMESPACE =
    "context has namespace && context.namespace == principal.namespace";

  it.each([
    { name: "no policy", policy: null, want: [] },
    {
      name: "a permit for everything",
      policy: PERMIT_ALL,
      want: ["own", "shared", "foreign", "environment"],
    },
    {
      name: "a permit for the XR's namespace",
      policy: permit(OWN_NAMESPACE),
      want: ["own", "environment"],
    },
    {
      name: "a permit for one name",
      policy: permit('context has name && context.name == "shared"'),
      want: ["shared"],
    },
    {
      name: "a permit for one label",
      policy: permit(
        'context has labels && context.labels has team && context.labels.team == "a"',
      ),
      want: ["own"],
    },
    {
      name: "a permit for one API group",
      policy: permit('resource in Group::"apiextensions.crossplane.io"'),
      want: ["environment"],
    },
    {
      name: "a narrower operator policy",
      policy: PERMIT_ALL,
      operator: permit(
        `resource == Kind::"core/ConfigMap" && ${OWN_NAMESPACE}`,
      ),
      want: ["own"],
    },
  ])(
    "delivers the resources that the module is permitted to require, and refuses a call with another, given $name",
    async ({ want, ...step }) => {
      for (const field of ["requiredResources", "extraResources"])
        for (const item of items) {
          const { refusal, seen } = await call({
            ...step,
            request: { [field]: { earlier: { items: [item] } } },
          });

          const { name } = item.resource.metadata;
          if (want.includes(name))
            expect(seen[field].earlier.items).toMatchObject([item]);
          else
            expect([seen, refusal]).toEqual([
              undefined,
              expect.stringContaining("would receive"),
            ]);
        }
    },
  );
});
