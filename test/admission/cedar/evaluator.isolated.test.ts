import { beforeAll, describe, expect, it } from "vitest";

import { type Cedar, loadCedar } from "../../../src/admission/cedar/cedar.js";
import { createEvaluator } from "../../../src/admission/cedar/evaluator.js";
import type { PolicyJob } from "../../../src/admission/cedar/worker/messages.js";
import type {
  AuthorizationRequest,
  PolicyLayer,
} from "../../../src/admission/cedar/actions.js";

const PULL = { action: "pullModule", location: "ghcr.io/example/a" } as const;
const PERMIT_ALL = "permit (principal, action, resource);";

let cedar: Cedar;
beforeAll(async () => {
  ({ cedar } = await loadCedar());
});

describe("admission/cedar/evaluator", () => {
  it("reports the rules, scoped actions and address ranges of a compiled policy", () => {
    const reply = createEvaluator(cedar)(
      compileJob(
        `@id("a") permit (principal, action == Action::"pullModule", resource);
        forbid (principal, action == Action::"dialAddress", resource) when { context.ip.isInRange(ip("10.0.0.0/8")) };`,
        "operator",
      ),
    );

    expect(reply).toEqual({
      kind: "compiled",
      report: {
        defaultAllowWarnings: [],
        readsLacksKeys: false,
        rules: [
          { id: "a", effect: "permit" },
          { id: "policy1", effect: "forbid" },
        ],
        scopedActions: ["pullModule", "dialAddress"],
        responseRules: {
          denyLists: {},
          forbidsEgressByPath: false,
          permitted: ["pullModule"],
          lifts: { composeResource: new Map(), requireResource: new Map() },
          mayForbidUrls: false,
          pullNeedsXr: false,
          groups: [],
          composed: [],
          added: [],
          reads: [],
          kinds: new Map(),
          restricted: [],
        },
        warnings: [],
        dialAddress: {
          permit: [],
          forbid: [{ cidr: "10.0.0.0/8", rule: "policy1" }],
        },
      },
    });
  });

  it.each([
    {
      name: "a policy that fails type checking",
      text: "permit (principal, action, resource) when { resource };",
      want: "line 1: ",
    },
    {
      name: "a dialAddress rule that cannot be expressed as CIDRs",
      text: 'permit (principal, action == Action::"dialAddress", resource) when { context.ip.isMulticast() };',
      want: 'dialAddress rule "policy0": ',
    },
  ])("refuses $name and does not cache it", ({ text, want }) => {
    const evaluate = createEvaluator(cedar);

    expect(evaluate(compileJob(text))).toMatchObject({
      kind: "refused",
      message: expect.stringContaining(want) as unknown,
    });
    expect(evaluate(decideJob(text, null, PULL))).toEqual({ kind: "unknown" });
  });

  it("evaluates a compiled policy without receiving its text again", () => {
    const evaluate = createEvaluator(cedar);
    evaluate(compileJob(PERMIT_ALL));

    expect(evaluate(decideJob(PERMIT_ALL, null, PULL))).toEqual({
      kind: "decided",
      verdict: { allowed: true, deciding: [0], failed: [] },
    });
  });

  it('replies "unknown" for an uncached policy, and caches it once it receives the text', () => {
    const evaluate = createEvaluator(cedar);
    const decided = {
      kind: "decided",
      verdict: { allowed: true, deciding: [0], failed: [] },
    };

    expect(evaluate(decideJob(PERMIT_ALL, null, PULL))).toEqual({
      kind: "unknown",
    });
    expect(evaluate(decideJob(PERMIT_ALL, PERMIT_ALL, PULL))).toEqual(decided);
    expect(evaluate(decideJob(PERMIT_ALL, null, PULL))).toEqual(decided);
  });

  it("lists deciding and failed rules by position, in ascending order", () => {
    const text = Array.from({ length: 13 }, (_, i) =>
      i % 2 === 0
        ? PERMIT_ALL
        : 'permit (principal, action == Action::"grantEgress", resource) when { context.port + 9223372036854775807 > 0 };',
    ).join("");
    const evaluate = createEvaluator(cedar);
    evaluate(compileJob(text));

    expect(
      evaluate(
        decideJob(text, null, {
          action: "grantEgress",
          host: "a.com",
          method: "GET",
          path: "",
          scheme: "https",
          port: 443,
        }),
      ),
    ).toEqual({
      kind: "decided",
      verdict: {
        allowed: true,
        deciding: [0, 2, 4, 6, 8, 10, 12],
        failed: [1, 3, 5, 7, 9, 11],
      },
    });
  });

  it("denies a location with too many path segments, even under a permit-all policy", () => {
    const evaluate = createEvaluator(cedar);
    evaluate(compileJob(PERMIT_ALL));
    const location = `ghcr.io${"/a".repeat(200)}`;

    expect(
      evaluate(decideJob(PERMIT_ALL, null, { action: "pullModule", location })),
    ).toEqual({
      kind: "decided",
      verdict: { allowed: false, deciding: [], failed: [NaN] },
    });
  });

  it.each<{ name: string; broken: Partial<Cedar>; want: string }>([
    {
      name: "Cedar traps",
      broken: {
        validate: () => {
          throw new RangeError("memory access\nout of bounds");
        },
      },
      want: "memory access out of bounds",
    },
    {
      name: "Cedar cannot convert a validated rule to JSON",
      broken: {
        policyToJson: () => ({ type: "failure", errors: [cedarError("no")] }),
      },
      want: "no",
    },
    {
      name: "Cedar fails on a sample request",
      broken: {
        statefulIsAuthorized: () => ({
          type: "failure",
          errors: [cedarError("no")],
          warnings: [],
        }),
      },
      want: "no",
    },
  ])('replies "trapped" when $name', ({ broken, want }) => {
    const evaluate = createEvaluator({ ...cedar, ...broken });

    expect(evaluate(compileJob(PERMIT_ALL))).toEqual({
      kind: "trapped",
      reason: want,
    });
  });

  it.each([
    "pullModule",
    "spendCredential",
    "usePrivateTmp",
    "setEnv",
    "grantEgress",
  ])("evaluates a sample %s request before accepting a policy", (action) => {
    const evaluated: string[] = [];
    const evaluate = createEvaluator({
      ...cedar,
      statefulIsAuthorized(call) {
        evaluated.push((call.action as { id: string }).id);
        return cedar.statefulIsAuthorized(call);
      },
    });

    evaluate(compileJob(PERMIT_ALL));

    expect(evaluated).toContain(action);
  });
});

/** Builds a compile job that uses the policy text as its hash. */
function compileJob(
  text: string,
  layer: PolicyLayer = "composition",
): PolicyJob {
  return { kind: "compile", hash: text, text, layer };
}

function decideJob(
  hash: string,
  text: string | null,
  request: AuthorizationRequest,
): PolicyJob {
  const principal = { namespace: "", xrKind: "", claimKind: "" };
  return { kind: "decide", hash, text, principal, request };
}

function cedarError(message: string) {
  return { message, help: null, code: null, url: null, severity: null };
}
