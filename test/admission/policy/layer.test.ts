import { describe, expect, it } from "vitest";

import type { AuthorizationRequest } from "../../../src/admission/cedar/actions.js";
import type { Principal } from "../../../src/admission/cedar/policy.js";
import { createLayer } from "../../../src/admission/policy/layer.js";
import { openScope, recordingLogger } from "../../function/fixtures.js";
import { compiledPolicy, fakePolicyEngine } from "./fixtures.js";

const principal: Principal = {
  namespace: "team-a",
  xrKind: "XApp",
  claimKind: "App",
};
const request: AuthorizationRequest = { action: "setEnv", keys: ["A"] };

describe("admission/policy/layer", () => {
  it("evaluates its policy for the request's principal, and logs the deciding rules", async () => {
    const policy = compiledPolicy("permit …", ["setEnv"]);
    const calls: unknown[] = [];
    const engine = fakePolicyEngine((...args) => {
      calls.push(args);
      return Promise.resolve({
        allowed: calls.length === 1,
        rules: ["no-env"],
      });
    });
    const { logger, lines } = recordingLogger();
    const scope = openScope();
    const layer = createLayer("operator", policy, principal, {
      engine,
      logger,
      scope,
    });

    const results = [
      await layer.permits(request),
      await layer.permits(request, "deny-list"),
    ];

    expect(results).toEqual([true, false]);
    expect(calls).toEqual([
      [policy, principal, request, scope, undefined],
      [policy, principal, request, scope, "deny-list"],
    ]);
    expect(lines.map(({ level, fields }) => [level, fields])).toEqual(
      [true, false].map((allowed) => [
        "debug",
        {
          layer: "operator",
          request,
          allowed,
          rules: ["no-env"],
        },
      ]),
    );
  });

  it("logs its first 32 permitted and 32 denied requests, without values that are too long", async () => {
    const { logger, lines } = recordingLogger();
    const results = Array.from({ length: 200 }, (_, at) => at < 100);
    const engine = fakePolicyEngine(() =>
      Promise.resolve({ allowed: results.shift(), rules: [] }),
    );
    const policy = compiledPolicy("permit …", ["setEnv"]);
    const context = { engine, logger, scope: null };
    const layer = createLayer("operator", policy, principal, context);
    const long = { action: "setEnv", keys: Array(1_000).fill("") };

    while (results.length > 0) await layer.permits(long);

    expect(
      lines.map(({ fields, message }) => [message, fields.allowed]),
    ).toEqual(
      [true, false].flatMap((allowed) => [
        ...Array(32).fill(["policy decision", allowed]),
        ["further policy decisions omitted", allowed],
      ]),
    );
    expect(lines[0].fields.request).toEqual({
      action: "setEnv",
      keys: "(too long to log)",
    });
  });

  it("reports which actions its policy names", () => {
    const policy = compiledPolicy("permit …", ["setEnv"]);
    const { logger } = recordingLogger();
    const engine = fakePolicyEngine();

    const layer = createLayer("composition", policy, principal, {
      engine,
      logger,
      scope: null,
    });

    expect(layer.scopes("setEnv")).toBe(true);
    expect(layer.scopes("usePrivateTmp")).toBe(false);
  });
});
