import { fromBinary, type MessageInitShape } from "@bufbuild/protobuf";
import { afterAll, describe, expect, it } from "vitest";

import type { CompiledPolicy } from "../../../src/admission/index.js";
import {
  type RequirementsSchema,
  RunFunctionResponseSchema,
  Severity,
  type StateSchema,
} from "../../../src/gen/run_function_pb.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  recordingLogger,
  recordingMetrics,
  requestBytes,
  responseBytes,
  testAdmission,
} from "../fixtures.js";

type State = MessageInitShape<typeof StateSchema>;
type Requirements = MessageInitShape<typeof RequirementsSchema>;

const policies = createTestPolicyEngine();
afterAll(() => policies.close());

const observed = {
  composite: {
    resource: {
      apiVersion: "platform.example.org/v1",
      kind: "WebApp",
      metadata: { name: "shop", namespace: "team-a" },
    },
  },
};

interface Case {
  readonly composition?: string;
  readonly operator?: string;
  readonly before?: State;
  readonly after?: State;
  readonly requirements?: Requirements;
  readonly isFatal?: boolean;
}

/** Returns the refusal message, or "" if the caller gets the module's response unchanged. */
async function refusalFor(testCase: Case): Promise<string> {
  const { before, after, requirements, isFatal = false } = testCase;
  const own = responseBytes({
    meta: { tag: "own" },
    ...(after && { desired: after }),
    ...(requirements && { requirements }),
    results: isFatal ? [{ severity: Severity.FATAL, message: "own" }] : [],
  });
  const metrics = recordingMetrics();
  const operator = testCase.operator && (await compiled(testCase.operator));
  const run = pipelineAround(
    fakeEngine(() => Promise.resolve(own)),
    {
      admission: testAdmission({
        engine: policies,
        operatorPolicy: () => operator || null,
      }),
      logger: recordingLogger().logger,
      metrics,
    },
  );
  const input = {
    ...greeterInput,
    ...(testCase.composition && { compositionPolicy: testCase.composition }),
  };
  const outcome = await run(
    requestBytes({ observed, input, ...(before && { desired: before }) }),
    openScope(),
  );
  if (outcome.kind !== "response") throw new Error(outcome.kind);
  if (Buffer.compare(outcome.bytes, own) === 0) return "";
  const {
    desired,
    meta,
    requirements: kept,
    results,
  } = fromBinary(RunFunctionResponseSchema, outcome.bytes);
  expect(metrics.counted).toEqual(["refused"]);
  expect(results).toMatchObject([{ severity: Severity.FATAL }]);
  expect(meta?.ttl).toMatchObject({ seconds: 0n, nanos: 0 });
  // No part of the refused response is applied.
  expect(kept).toBeUndefined();
  expect(Object.keys(desired?.resources ?? {})).toEqual(
    Object.keys(before?.resources ?? {}),
  );
  return results[0]?.message ?? "";
}

async function compiled(text: string): Promise<CompiledPolicy> {
  const result = await policies.compile(text, "operator");
  if (result.kind === "error") throw new Error(result.message);
  return result.policy;
}

const body = (apiVersion: string, kind: string, rest: object = {}) => ({
  resource: { apiVersion, kind, ...rest },
});
const deployment = body("apps/v1", "Deployment", { spec: { replicas: 1 } });
const scaled = body("apps/v1", "Deployment", { spec: { replicas: 2 } });
const secret = body("v1", "Secret");
const status = { composite: { resource: { status: { url: "x" } } } };

const rule = (effect: string, action: string, when = "true") =>
  `${effect} (principal, action == Action::"${action}", resource) when { ${when} };`;
const nothing = rule("forbid", "composeResource");
const noReads = rule("forbid", "requireResource");
const byComposition = (action: string) =>
  `, which the compositionPolicy does not permit (${action})`;
const byOperator = (action: string) =>
  `, which the operator policy (--sandbox-policy-file) does not permit (${action})`;
const withoutKind = (action: string) =>
  ` states no apiVersion or kind, so the policies cannot evaluate it (${action})`;

describe("function/response-policy composeResource", () => {
  const M = "module Path greeter.wasm";
  const refused = (what: string) =>
    `${M} composed ${what}${byComposition("composeResource")}`;

  it.each<Case & { name: string; want: string }>([
    {
      name: "a resource that only the response has is an add",
      after: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (add)'),
    },
    {
      name: "a changed body is a modify",
      before: { resources: { deployment } },
      after: { resources: { deployment: scaled } },
      want: refused('apps/Deployment "deployment" (modify)'),
    },
    {
      name: "a changed API version is a modify",
      before: { resources: { deployment } },
      after: { resources: { deployment: body("apps/v2", "Deployment") } },
      want: refused('apps/Deployment "deployment" (modify)'),
    },
    {
      name: "changed connection details are a modify",
      before: { resources: { a: secret } },
      after: {
        resources: {
          a: {
            ...secret,
            connectionDetails: { password: Buffer.from("hunter2") },
          },
        },
      },
      want: refused('core/Secret "a" (modify)'),
    },
    {
      name: "a changed ready flag is a modify",
      before: { resources: { deployment } },
      after: { resources: { deployment: { ...deployment, ready: 1 } } },
      want: refused('apps/Deployment "deployment" (modify)'),
    },
    {
      name: "a resource that the response omits is a remove",
      before: { resources: { deployment, a: secret } },
      after: { resources: { deployment } },
      want: refused('core/Secret "a" (remove)'),
    },
    {
      name: "a response without desired state removes every resource",
      before: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (remove)'),
    },
    {
      name: "a changed kind removes the old resource",
      before: { resources: { a: secret } },
      after: { resources: { a: deployment } },
      want: refused('core/Secret "a" (remove)'),
    },
    {
      name: "a changed kind adds the new resource",
      composition: rule("permit", "composeResource", 'context.change != "add"'),
      before: { resources: { a: secret } },
      after: { resources: { a: deployment } },
      want: refused('apps/Deployment "a" (add)'),
    },
    {
      name: "a status write modifies the composite resource",
      after: status,
      want: refused("platform.example.org/WebApp (composite, modify)"),
    },
    {
      name: "evaluates the composite resource first, then resources by name",
      composition: rule("permit", "composeResource", 'context.name == ""'),
      after: { ...status, resources: { b: deployment, a: secret } },
      want: refused('core/Secret "a" (add)'),
    },
    {
      name: "the operator policy is evaluated too",
      composition: rule("permit", "composeResource"),
      operator: nothing,
      after: { resources: { deployment } },
      want: `${M} composed apps/Deployment "deployment" (add)${byOperator("composeResource")}`,
    },
    {
      name: "apiVersion /v1 is the core group",
      composition:
        'forbid (principal, action == Action::"composeResource", resource in Group::"core");',
      after: { resources: { a: body("/v1", "Secret") } },
      want: refused('core/Secret "a" (add)'),
    },
    {
      name: "refuses a resource without a kind",
      composition: rule("permit", "composeResource"),
      after: { resources: { a: { resource: { apiVersion: "v1" } } } },
      want: `${M}: composed resource "a"${withoutKind("composeResource")}`,
    },
    {
      name: "a forbid rule that fails to evaluate denies the change",
      composition:
        rule("permit", "composeResource") +
        rule("forbid", "composeResource", "9223372036854775807 + 1 == 0"),
      after: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (add)'),
    },
    {
      name: "a forbid with an unconstrained action applies once another rule names the action",
      composition:
        rule("permit", "composeResource") +
        'forbid (principal, action, resource) when { principal.namespace == "team-a" };',
      after: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (add)'),
    },
    {
      name: "a rule with an unconstrained action and resource does not enable the check",
      composition:
        'forbid (principal, action, resource); permit (principal, action == Action::"setEnv", resource);',
      after: { resources: { deployment } },
      want: "",
    },
    {
      name: "a requireResource rule does not restrict composed resources",
      composition: noReads,
      after: { resources: { deployment } },
      want: "",
    },
    {
      name: "an unchanged resource is not a change",
      before: { ...status, resources: { deployment } },
      after: { ...status, resources: { deployment } },
      want: "",
    },
    {
      name: "default values equal unset fields",
      before: { resources: { deployment } },
      after: {
        composite: {},
        resources: { deployment: { ...deployment, ready: 0 } },
      },
      want: "",
    },
    {
      name: "the desired state of a fatal response is not evaluated",
      after: { resources: { deployment } },
      isFatal: true,
      want: "",
    },
  ])("$name", async ({ want, ...testCase }) => {
    expect(await refusalFor({ composition: nothing, ...testCase })).toBe(want);
  });
});

describe("function/response-policy requireResource", () => {
  const M = "module Path greeter.wasm";
  const refused = (what: string) =>
    `${M} required ${what}${byComposition("requireResource")}`;
  const secrets = { apiVersion: "v1", kind: "Secret" };
  const byName = (name: string) => ({
    ...secrets,
    match: { case: "matchName" as const, value: name },
  });
  const byLabels = (labels: Record<string, string>) => ({
    ...secrets,
    match: { case: "matchLabels" as const, value: { labels } },
  });

  it.each<Case & { name: string; want: string }>([
    {
      name: "refuses a selector by name and namespace",
      requirements: {
        resources: { db: { ...byName("db-password"), namespace: "team-b" } },
      },
      want: refused(
        'core/Secret "db-password" in namespace "team-b" (requirements.resources["db"])',
      ),
    },
    {
      name: "refuses a selector by labels",
      requirements: {
        resources: { secrets: byLabels({ tier: "gold", team: "a" }) },
      },
      want: refused(
        'core/Secret with labels team=a,tier=gold (requirements.resources["secrets"])',
      ),
    },
    {
      name: "checks the deprecated extra_resources map",
      requirements: { extraResources: { db: byName("x") } },
      want: refused('core/Secret "x" (requirements.extra_resources["db"])'),
    },
    {
      name: "checks resources before extra_resources, each sorted by key",
      requirements: {
        extraResources: { a: byName("x") },
        resources: { c: byName("x"), b: byName("x") },
      },
      want: refused('core/Secret "x" (requirements.resources["b"])'),
    },
    {
      name: "refuses a selector without a kind",
      composition: rule("permit", "requireResource"),
      requirements: { resources: { db: { apiVersion: "v1" } } },
      want: `${M}: required resource "db"${withoutKind("requireResource")}`,
    },
    {
      name: "evaluates requirements before the desired state",
      composition: noReads + nothing,
      after: { resources: { deployment } },
      requirements: { resources: { db: byName("x") } },
      want: refused('core/Secret "x" (requirements.resources["db"])'),
    },
    {
      name: "evaluates the requirements of a fatal response",
      requirements: { resources: { db: byName("x") } },
      isFatal: true,
      want: refused('core/Secret "x" (requirements.resources["db"])'),
    },
    {
      name: "the operator policy is evaluated too",
      composition: nothing,
      operator: noReads,
      requirements: { resources: { db: byName("x") } },
      want: `${M} required core/Secret "x" (requirements.resources["db"])${byOperator("requireResource")}`,
    },
    {
      name: "exposes selector labels to the policy",
      composition: rule(
        "permit",
        "requireResource",
        'context has labels && context.labels has "example.org/team" && context.labels["example.org/team"] == "a"',
      ),
      requirements: {
        resources: {
          a: byLabels({ "example.org/team": "a", other: "b" }),
          b: byLabels({ "example.org/team": "b" }),
        },
      },
      want: refused(
        'core/Secret with labels example.org/team=b (requirements.resources["b"])',
      ),
    },
    {
      name: "refuses a label key that Cedar reserves",
      composition: rule("permit", "requireResource"),
      requirements: { resources: { a: byLabels({ __entity: "x" }) } },
      want: refused(
        'core/Secret with labels __entity=x (requirements.resources["a"])',
      ),
    },
    {
      name: "treats an empty namespace as all namespaces",
      composition: rule("permit", "requireResource", "context has namespace"),
      requirements: { resources: { a: { ...byName("x"), namespace: "" } } },
      want: refused('core/Secret "x" (requirements.resources["a"])'),
    },
    {
      name: "does not restrict required schemas",
      requirements: { schemas: { a: secrets } },
      want: "",
    },
    {
      name: "a composeResource rule does not restrict required resources",
      composition: nothing,
      requirements: { resources: { db: byName("x") } },
      want: "",
    },
  ])("$name", async ({ want, ...testCase }) => {
    expect(await refusalFor({ composition: noReads, ...testCase })).toBe(want);
  });
});
