import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { readConditions } from "../../../src/function/response-policy/conditions.js";
import {
  bytesField,
  varintField,
} from "../../../src/function/protobuf/wire.js";
import {
  RunFunctionResponseSchema,
  Severity,
  Status,
  Target,
} from "../../../src/gen/run_function_pb.js";
import { fromBinary } from "@bufbuild/protobuf";
import { concat } from "../fixtures.js";
import { useRefusals } from "./pipeline.js";

const refusalOf = useRefusals();
const rule = (effect: string, action: string, when = "true") =>
  `${effect} (principal, action == Action::"${action}", resource) when { ${when} };`;
const fatal = [{ severity: Severity.FATAL, message: "own" }];

describe("function/response-policy setCondition", () => {
  const none = rule("forbid", "setCondition");
  const approved = { type: "Approved", status: Status.CONDITION_TRUE };
  const refused = (status: string) =>
    `set condition "Approved" to ${status}, which the compositionPolicy does not permit (setCondition)`;
  const status = (...conditions: object[]) => ({
    composite: { resource: { status: { conditions } } },
  });
  const inStatus = { type: "Approved", status: "True" };

  it.each([
    {
      name: "refuses a condition",
      response: { conditions: [approved] },
      want: refused("True"),
    },
    {
      name: "refuses a condition in a fatal response",
      response: { conditions: [approved], results: fatal },
      want: refused("True"),
    },
    {
      name: "reads an unspecified status as Unknown",
      response: { conditions: [{ type: "Approved" }] },
      want: refused("Unknown"),
    },
    {
      name: "checks every condition",
      composition: rule(
        "permit",
        "setCondition",
        'resource == Condition::"Own"',
      ),
      response: { conditions: [{ type: "Own" }, approved] },
      want: refused("True"),
    },
    {
      name: "exposes type, status and target to the policy",
      composition: rule(
        "permit",
        "setCondition",
        'resource.type like "App*" && context.status == "True" && context.target == "compositeAndClaim"',
      ),
      response: {
        conditions: [{ ...approved, target: Target.COMPOSITE_AND_CLAIM }],
      },
      want: "",
    },
    {
      name: "is unrestricted unless a policy rule names the action",
      composition:
        rule("forbid", "composeResource") + rule("forbid", "setContext"),
      response: { conditions: [approved] },
      want: "",
    },
    {
      name: "is enforced by the operator policy too",
      composition: rule("permit", "setCondition"),
      operator: none,
      response: { conditions: [approved] },
      want: refused("True").replace(
        "compositionPolicy",
        "operator policy (--sandbox-policy-file)",
      ),
    },
    {
      name: "refuses a condition in the XR's desired status",
      response: { desired: status(inStatus) },
      want: refused("True"),
    },
    {
      name: "refuses a second condition of the same type in the desired status",
      request: { desired: status({ ...inStatus, status: "False" }) },
      response: { desired: status({ ...inStatus, status: "False" }, inStatus) },
      want: refused("False"),
    },
    {
      name: "refuses removing a condition from the desired status",
      request: { desired: status(inStatus) },
      response: { desired: status() },
      want: refused("Unknown"),
    },
    {
      name: "ignores an earlier step's condition in the desired status",
      request: { desired: status(inStatus) },
      response: { desired: status({ status: "True", type: "Approved" }) },
      want: "",
    },
  ])("$name", async ({ want, ...exchange }) => {
    expect(await refusalOf({ composition: none, ...exchange })).toBe(want);
  });

  it("reads conditions as a protobuf decoder does, however they are encoded", async () => {
    const field = fc.oneof(
      fc
        .constantFrom("", "A", "ü")
        .map((type) => bytesField(1, Buffer.from(type))),
      fc
        .tuple(
          fc.constantFrom(2, 5, 9),
          fc.constantFrom(0, 1, 2, 3, 2 ** 32 + 2),
        )
        .map(([number, value]) => varintField(number, value)),
      fc.constant(Uint8Array.of(0x10, 0x82, 0x00)),
    );
    const condition = fc
      .array(field)
      .map((fields) => bytesField(6, concat(...fields)));

    await fc.assert(
      fc.property(fc.array(condition), (encoded) => {
        const bytes = concat(...encoded);

        expect(readConditions(bytes)).toEqual(
          fromBinary(RunFunctionResponseSchema, bytes).conditions.map(
            (each) => ({
              type: each.type,
              status:
                {
                  [Status.CONDITION_TRUE]: "True",
                  [Status.CONDITION_FALSE]: "False",
                }[each.status] ?? "Unknown",
              target:
                each.target === Target.COMPOSITE_AND_CLAIM
                  ? "compositeAndClaim"
                  : "composite",
            }),
          ),
        );
      }),
    );
  });

  it("refuses a response with more than 100,000 conditions", async () => {
    const response = concat(
      bytesField(1, new Uint8Array()),
      Buffer.alloc(2 * 100_001, Uint8Array.of(0x32, 0)),
    );

    expect(
      await refusalOf({
        composition: rule("permit", "setCondition"),
        response,
      }),
    ).toContain("conditions occurs more than 100000 times");
  });
});

describe("function/response-policy setContext", () => {
  const key = "apiextensions.crossplane.io/environment";
  const context = {
    [key]: { domain: "example.org", zones: ["a", "b"] },
    other: 1,
  };
  const refused = (name: string, change: string) =>
    `changed context key "${name}" (${change}), which the compositionPolicy does not permit (setContext)`;

  it.each([
    {
      name: "refuses a new key",
      response: { context: { ...context, own: null } },
      want: refused("own", "add"),
    },
    {
      name: "refuses a nested change",
      response: {
        context: {
          ...context,
          [key]: { domain: "example.org", zones: ["b", "a"] },
        },
      },
      want: refused(key, "modify"),
    },
    {
      name: "refuses an omitted key",
      response: { context: { [key]: context[key] } },
      want: refused("other", "remove"),
    },
    {
      name: "refuses an omitted context",
      response: { meta: {} },
      want: refused(key, "remove"),
    },
    {
      name: "ignores the order of keys",
      response: {
        context: {
          other: 1,
          [key]: { zones: ["a", "b"], domain: "example.org" },
        },
      },
      want: "",
    },
    {
      name: "ignores the context of a fatal response",
      response: { results: fatal },
      want: "",
    },
    {
      name: "exposes key and change to the policy",
      composition: rule(
        "permit",
        "setContext",
        'resource.key like "own/*" && context.change == "add"',
      ),
      response: { context: { ...context, "own/a": 1 } },
      want: "",
    },
    {
      name: "is unrestricted unless a policy rule names the action",
      composition:
        rule("forbid", "composeResource") + rule("forbid", "setCondition"),
      response: { context: { other: 2 } },
      want: "",
    },
    {
      name: "is enforced by the operator policy too",
      composition: rule("permit", "setContext"),
      operator: rule("forbid", "setContext"),
      response: { context: { ...context, other: 2 } },
      want: refused("other", "modify").replace(
        "compositionPolicy",
        "operator policy (--sandbox-policy-file)",
      ),
    },
  ])("$name", async ({ want, ...exchange }) => {
    const composition = rule("forbid", "setContext");

    expect(
      await refusalOf({ composition, request: { context }, ...exchange }),
    ).toBe(want);
  });
});
