import { fromBinary, type MessageInitShape } from "@bufbuild/protobuf";
import { afterAll, describe, expect, it } from "vitest";

import type { CompiledPolicy } from "../../../../src/admission/index.js";
import {
  type RequirementsSchema,
  RunFunctionResponseSchema,
  Severity,
  type StateSchema,
} from "../../../../src/gen/run_function_pb.js";
import { createTestPolicyEngine } from "../../../support/policy-engine.js";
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

/** What the caller gets for an answer: "" when it is the module's own, else the refusal. */
async function answerTo(asked: Case): Promise<string> {
  const { before, after, requirements, isFatal = false } = asked;
  const own = responseBytes({
    meta: { tag: "own" },
    ...(after && { desired: after }),
    ...(requirements && { requirements }),
    results: isFatal ? [{ severity: Severity.FATAL, message: "own" }] : [],
  });
  const metrics = recordingMetrics();
  const operator = asked.operator && (await compiled(asked.operator));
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
    ...(asked.composition && { compositionPolicy: asked.composition }),
  };
  const answer = await run(
    requestBytes({ observed, input, ...(before && { desired: before }) }),
    openScope(),
  );
  if (answer.kind !== "response") throw new Error(answer.kind);
  if (Buffer.compare(answer.bytes, own) === 0) return "";
  const {
    desired,
    meta,
    requirements: kept,
    results,
  } = fromBinary(RunFunctionResponseSchema, answer.bytes);
  expect(metrics.counted).toEqual(["refused"]);
  expect(results).toMatchObject([{ severity: Severity.FATAL }]);
  expect(meta?.ttl).toMatchObject({ seconds: 0n, nanos: 0 });
  // Nothing of the answer is applied.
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

describe("function/response-policy composeResource", () => {
  const M = "module Path greeter.wasm";
  const refused = (what: string) =>
    `${M} composed ${what}${byComposition("composeResource")}`;

  it.each<Case & { name: string; want: string }>([
    {
      name: "a name that only the answer has is added",
      after: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (add)'),
    },
    {
      name: "another body modifies",
      before: { resources: { deployment } },
      after: { resources: { deployment: scaled } },
      want: refused('apps/Deployment "deployment" (modify)'),
    },
    {
      name: "another version of its kind modifies",
      before: { resources: { deployment } },
      after: { resources: { deployment: body("apps/v2", "Deployment") } },
      want: refused('apps/Deployment "deployment" (modify)'),
    },
    {
      name: "other connection details modify",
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
      name: "another ready flag modifies",
      before: { resources: { deployment } },
      after: { resources: { deployment: { ...deployment, ready: 1 } } },
      want: refused('apps/Deployment "deployment" (modify)'),
    },
    {
      name: "a name that is gone is removed",
      before: { resources: { deployment, a: secret } },
      after: { resources: { deployment } },
      want: refused('core/Secret "a" (remove)'),
    },
    {
      name: "an answer without desired state removes everything",
      before: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (remove)'),
    },
    {
      name: "another kind removes the old",
      before: { resources: { a: secret } },
      after: { resources: { a: deployment } },
      want: refused('core/Secret "a" (remove)'),
    },
    {
      name: "another kind adds the new",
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
      name: "the composite resource goes first, then names in order",
      composition: rule("permit", "composeResource", 'context.name == ""'),
      after: { ...status, resources: { b: deployment, a: secret } },
      want: refused('core/Secret "a" (add)'),
    },
    {
      name: "the operator's layer judges, too",
      composition: rule("permit", "composeResource"),
      operator: nothing,
      after: { resources: { deployment } },
      want: `${M} composed apps/Deployment "deployment" (add), which the operator policy (--sandbox-policy-file) does not permit (composeResource)`,
    },
    {
      name: "/v1 is the core group",
      composition:
        'forbid (principal, action == Action::"composeResource", resource in Group::"core");',
      after: { resources: { a: body("/v1", "Secret") } },
      want: refused('core/Secret "a" (add)'),
    },
    {
      name: "what states no kind cannot be judged",
      composition: rule("permit", "composeResource"),
      after: { resources: { a: { resource: { apiVersion: "v1" } } } },
      want: `${M}: composed resource "a" states no apiVersion or kind, so the policies cannot evaluate it (composeResource)`,
    },
    {
      name: "a forbid that fails denies",
      composition:
        rule("permit", "composeResource") +
        rule("forbid", "composeResource", "9223372036854775807 + 1 == 0"),
      after: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (add)'),
    },
    {
      name: "a forbid for every action applies where another rule names it",
      composition:
        rule("permit", "composeResource") +
        'forbid (principal, action, resource) when { principal.namespace == "team-a" };',
      after: { resources: { deployment } },
      want: refused('apps/Deployment "deployment" (add)'),
    },
    {
      name: "a rule for every action scopes nothing",
      composition: "forbid (principal, action, resource);",
      after: { resources: { deployment } },
      want: "",
    },
    {
      name: "a rule for reads scopes no writes",
      composition: noReads,
      after: { resources: { deployment } },
      want: "",
    },
    {
      name: "what stays as it is is no change",
      before: { ...status, resources: { deployment } },
      after: { ...status, resources: { deployment } },
      want: "",
    },
    {
      name: "defaults are the same as nothing",
      before: { resources: { deployment } },
      after: {
        composite: {},
        resources: { deployment: { ...deployment, ready: 0 } },
      },
      want: "",
    },
    {
      name: "an answer that is fatal already is not judged",
      after: { resources: { deployment } },
      isFatal: true,
      want: "",
    },
  ])("$name", async ({ want, ...asked }) => {
    expect(await answerTo({ composition: nothing, ...asked })).toBe(want);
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
      name: "by name in a namespace",
      requirements: {
        resources: { db: { ...byName("db-password"), namespace: "team-b" } },
      },
      want: refused(
        'core/Secret "db-password" in namespace "team-b" (requirements.resources["db"])',
      ),
    },
    {
      name: "by labels",
      requirements: {
        resources: { secrets: byLabels({ tier: "gold", team: "a" }) },
      },
      want: refused(
        'core/Secret with labels team=a,tier=gold (requirements.resources["secrets"])',
      ),
    },
    {
      name: "the deprecated map",
      requirements: { extraResources: { db: byName("x") } },
      want: refused('core/Secret "x" (requirements.extra_resources["db"])'),
    },
    {
      name: "the current map first, in the order of keys",
      requirements: {
        extraResources: { a: byName("x") },
        resources: { c: byName("x"), b: byName("x") },
      },
      want: refused('core/Secret "x" (requirements.resources["b"])'),
    },
    {
      name: "no kind",
      composition: rule("permit", "requireResource"),
      requirements: { resources: { db: { apiVersion: "v1" } } },
      want: `${M}: required resource "db" states no apiVersion or kind, so the policies cannot evaluate it (requireResource)`,
    },
    {
      name: "a question is judged before the desired state",
      composition: noReads + nothing,
      after: { resources: { deployment } },
      requirements: { resources: { db: byName("x") } },
      want: refused('core/Secret "x" (requirements.resources["db"])'),
    },
    {
      name: "beside a fatal result, too",
      requirements: { resources: { db: byName("x") } },
      isFatal: true,
      want: refused('core/Secret "x" (requirements.resources["db"])'),
    },
    {
      name: "the operator's layer",
      composition: nothing,
      operator: noReads,
      requirements: { resources: { db: byName("x") } },
      want: `${M} required core/Secret "x" (requirements.resources["db"]), which the operator policy (--sandbox-policy-file) does not permit (requireResource)`,
    },
    {
      name: "a label that the policy asks for",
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
      name: "a label that is none",
      composition: rule("permit", "requireResource"),
      requirements: { resources: { a: byLabels({ __entity: "x" }) } },
      want: refused(
        'core/Secret with labels __entity=x (requirements.resources["a"])',
      ),
    },
    {
      name: "an empty namespace, which is every one",
      composition: rule("permit", "requireResource", "context has namespace"),
      requirements: { resources: { a: { ...byName("x"), namespace: "" } } },
      want: refused('core/Secret "x" (requirements.resources["a"])'),
    },
    {
      name: "schemas are open",
      requirements: { schemas: { a: secrets } },
      want: "",
    },
    {
      name: "writes scope no reads",
      composition: nothing,
      requirements: { resources: { db: byName("x") } },
      want: "",
    },
  ])("$name", async ({ want, ...asked }) => {
    expect(await answerTo({ composition: noReads, ...asked })).toBe(want);
  });
});
