import { describe, expect, it } from "vitest";

import { fakeLoader } from "../fixtures.js";
import { adding, PERMIT_ALL, useHook } from "../restricted/hook.js";
import { configMap, generated, namespacedXr, object } from "./pipeline.js";

const hook = useHook();
const call = async (step) =>
  (await hook({ ...step, input: { profile: null, ...step.input } })).refusal;
const permit = (action, condition) =>
  `permit (principal, action == Action::"${action}", resource) when { ${condition} };`;
const requiring = (requirements) => (response) => {
  response.requirements = requirements;
};
const CONFIG_MAPS = { apiVersion: "v1", kind: "ConfigMap" };

describe("function/response-policy composeResource", () => {
  const ADD = permit("composeResource", 'context.change == "add"');
  const observing = (kind) => ({
    observed: {
      composite: namespacedXr,
      resources: { access: object("v1", kind, { name: generated("access") }) },
    },
  });
  const module = adding({ access: configMap() });

  it("also evaluates a removal when an added resource replaces an observed resource of another kind", async () => {
    const REMOVE = permit(
      "composeResource",
      'resource == Kind::"core/Secret" && context.change == "remove"',
    );

    expect(
      await call({ policy: ADD, module, request: observing("Secret") }),
    ).toMatch(
      /^composed core\/Secret "access" \(remove\), .* compositionPolicy .* \(composeResource\): the response adds core\/ConfigMap under the composition resource name of this observed resource$/,
    );
    expect(
      await call({
        policy: ADD + REMOVE,
        module,
        request: observing("Secret"),
      }),
    ).toBe("");
    expect(
      await call({ policy: ADD, module, request: observing("ConfigMap") }),
    ).toBe("");
  });

  it.each(["core/v1", "v2"])(
    "refuses apiVersion %s when the policy pins v1",
    async (apiVersion) => {
      const step = {
        policy: permit("composeResource", 'context.apiVersion == "v1"'),
        request: observing("ConfigMap"),
      };

      expect(await call({ ...step, module })).toBe("");
      expect(
        await call({
          ...step,
          module: adding({ access: object(apiVersion, "ConfigMap") }),
        }),
      ).toContain(
        `does not permit (composeResource): the object has apiVersion "${apiVersion}"`,
      );
    },
  );
});

describe("function/response-policy selectors", () => {
  it.each([
    ["an empty matchName", { case: "matchName", value: "" }],
    ["no match", undefined],
    ["empty labels", { case: "matchLabels", value: {} }],
  ])(
    "evaluates a selector with %s as a list request with empty labels",
    async (_, match) => {
      const module = requiring({
        resources: { all: { ...CONFIG_MAPS, match } },
      });

      expect(
        await call({
          module,
          policy: permit("requireResource", "context has name"),
        }),
      ).toContain("(requireResource)");
      expect(
        await call({
          module,
          policy: permit("requireResource", "context has labels"),
        }),
      ).toBe("");
    },
  );

  const OWN_NAMESPACE = permit(
    "requireResource",
    "context has namespace && context.namespace == principal.namespace",
  );
  const mayBeCrossplane1 = { meta: {} };
  it.each([
    {
      name: "does not trust a selector's namespace in extraResources when the caller may be Crossplane 1",
      field: "extraResources",
      request: mayBeCrossplane1,
      want: /Crossplane 1 ignores the namespace/u,
    },
    {
      name: "trusts a selector's namespace in extraResources when the caller is Crossplane 2",
      field: "extraResources",
      request: {},
      want: /^$/u,
    },
    {
      name: "trusts a selector's namespace in resources even when the caller may be Crossplane 1",
      field: "resources",
      request: mayBeCrossplane1,
      want: /^$/u,
    },
  ])("$name", async ({ field, request, want }) => {
    const module = requiring({
      [field]: { a: { ...CONFIG_MAPS, namespace: "team-a" } },
    });

    expect(await call({ policy: OWN_NAMESPACE, module, request })).toMatch(
      want,
    );
  });

  it("still applies a forbid to a selector's namespace when Crossplane 1 may ignore that namespace", async () => {
    const policy = PERMIT_ALL + OWN_NAMESPACE.replace("permit", "forbid");
    const module = requiring({
      extraResources: { a: { ...CONFIG_MAPS, namespace: "team-a" } },
    });

    expect(await call({ policy, module, request: mayBeCrossplane1 })).toContain(
      'in namespace "team-a"',
    );
  });

  const selectors = (count) =>
    Object.fromEntries(
      Array.from({ length: count }, (_, at) => [`s${at}`, CONFIG_MAPS]),
    );
  it.each([
    {
      name: "accepts 32 schema selectors and 100 resource selectors",
      counts: [32, 50, 50],
      want: "",
    },
    {
      name: "refuses 33 schema selectors only in a module.from step",
      counts: [33, 0, 0],
      want: "returned 33 schema selectors, expected at most 32 from a module that module.from chooses",
    },
    {
      name: "refuses 101 resource selectors only in a module.from step",
      counts: [0, 51, 50],
      want: expect.stringMatching(
        /^returned 101 resource selectors, .* at most 100 /,
      ) as string,
    },
  ])("$name, without a policy", async ({ counts, want }) => {
    const [schemas, resources, extraResources] = counts.map(selectors);
    const step = {
      policy: null,
      module: requiring({ schemas, resources, extraResources }),
    };
    const composite = {
      resource: { ...namespacedXr.resource, spec: { hook: "greeter.wasm" } },
    };

    expect(
      await call({
        ...step,
        input: { module: { type: "Path", from: "spec.hook" } },
        request: { observed: { composite } },
      }),
    ).toEqual(want);
    expect(await call(step)).toBe("");
  });

  it("needs no permit to require a schema outside the restricted profile", async () => {
    expect(
      await call({
        policy: OWN_NAMESPACE,
        module: requiring({ schemas: { a: CONFIG_MAPS } }),
      }),
    ).toBe("");
  });
});

describe("a forbid with an unconstrained action", () => {
  const manifest = `abi: 1
requires:
  credentials: [db]
  env: [{ name: TOKEN, fromCredential: { name: db, key: token } }]
  filesystem: { privateTmp: true }
  egress: { http: [{ host: api.example.com, methods: [GET] }] }
`;
  const step = {
    request: {
      credentials: {
        db: {
          source: {
            case: "credentialData",
            value: { data: { token: Uint8Array.of(97) } },
          },
        },
      },
    },
    options: {
      loader: fakeLoader({
        form: "file",
        bytes: Buffer.from(manifest),
        digest: `sha256:${"2".repeat(64)}`,
      }),
    },
  };

  it.each([
    [
      "a credential by name",
      'resource == Credential::"db")',
      'credential "db"',
    ],
    [
      "a credential by entity type",
      "resource is Credential)",
      'credential "db"',
    ],
    [
      "egress by host pattern",
      'resource in HostPattern::"example.com")',
      "egress GET",
    ],
    [
      "egress by a condition on the host",
      'resource) when { resource has host && resource.host like "*.example.com" }',
      "egress GET",
    ],
    [
      "a private /tmp by capability",
      'resource == Capability::"privateTmp")',
      "a private /tmp",
    ],
    [
      "environment variables by capability",
      'resource == Capability::"env")',
      "env [TOKEN]",
    ],
    [
      "a private /tmp by a condition on the action",
      'resource) when { action == Action::"usePrivateTmp" }',
      "a private /tmp",
    ],
  ])("denies %s in the compositionPolicy", async (_name, rest, what) => {
    const refusal = await call({
      ...step,
      operator: PERMIT_ALL,
      policy: `forbid (principal, action, ${rest};`,
    });

    expect(refusal).toContain(what);
    expect(refusal).toContain("compositionPolicy does not permit");
  });

  const OTHERS = ['Credential::"other"', 'HostPattern::"example.org"']
    .map((entity) => `forbid (principal, action, resource in ${entity});`)
    .join("\n");

  it("leaves other capabilities unrestricted", async () => {
    expect(await call({ ...step, operator: PERMIT_ALL, policy: OTHERS })).toBe(
      "",
    );
  });

  it("does not make the operator policy allow capabilities by default", async () => {
    const operator = `${OTHERS}\n${permit("usePrivateTmp", "true")}`;

    expect(await call({ ...step, operator, policy: null })).toContain(
      "egress GET",
    );
  });

  it("does not let an XR choose a pull credential without a permit", async () => {
    const hookRef = {
      ref: `ghcr.io/acme/hook@sha256:${"0".repeat(64)}`,
      credentials: "registry",
    };
    const composite = {
      resource: { ...namespacedXr.resource, spec: { hook: hookRef } },
    };

    expect(
      await call({
        policy: `${OTHERS}\n${permit("pullModule", "true")}`,
        input: { module: { type: "OCI", from: "spec.hook" } },
        request: { observed: { composite } },
      }),
    ).toContain("does not permit (spendCredential)");
  });
});
