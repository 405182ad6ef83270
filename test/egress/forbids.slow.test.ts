import { setImmediate as nextTurn } from "node:timers/promises";

import { afterAll, describe, expect, it } from "vitest";

import { grantRequirements } from "../../src/admission/policy/grant.js";
import { createLayer } from "../../src/admission/policy/layer.js";
import type { EgressRule } from "../../src/common/ports.js";
import { missingRule } from "../../src/egress/index.js";
import { manifestOf } from "../admission/policy/fixtures.js";
import { recordingLogger } from "../support/output/recorded-log.js";
import { createTestPolicyEngine } from "../support/policy-engine.js";
import { buildRequest, rule, textOf, useRigs } from "./rig.js";

const PERMIT = 'permit (principal, action == Action::"grantEgress", resource);';
const FORBID = 'forbid (principal, action == Action::"grantEgress", resource)';
const ADMIN = 'HostPattern::"admin.example.com"';
const INTERNAL = 'HostPattern::"*.internal.example.com"';
const NAMES = {
  composition: "the compositionPolicy",
  operator: "the operator policy (--sandbox-policy-file)",
};

type LayerName = keyof typeof NAMES;

const rigs = useRigs();
const engine = createTestPolicyEngine({
  limits: { compileMs: 60_000, decideMs: 60_000 },
});
afterAll(() => engine.close());

/** Grants one rule, for GET to `*.example.com` by default, and opens a run with that grant. */
async function open(
  policies: Partial<Record<LayerName, string>>,
  granted: Partial<EgressRule> = {},
  namespace = "team-a",
) {
  const { lines, logger } = recordingLogger();
  async function layerOf(name: LayerName, text: string | undefined) {
    if (text === undefined) return null;
    const result = await engine.compile(text, name);
    if (result.kind === "error") throw new Error(result.message);
    const principal = { namespace, xrKind: "XApp", claimKind: "" };
    const context = { engine, logger, scope: null };
    return createLayer(name, result.policy, principal, context);
  }
  const rules = [rule({ host: "*.example.com", methods: ["GET"], ...granted })];
  const { egress } = await grantRequirements(
    manifestOf({ egress: rules }),
    "Path m.wasm",
    null,
    {
      composition: await layerOf("composition", policies.composition),
      operator: await layerOf("operator", policies.operator ?? PERMIT),
    },
  );
  lines.length = 0;
  const seen: string[] = [];
  const rig = await rigs.http(({ headers, url = "" }, response) => {
    seen.push(`${headers.host}${url}`);
    const [, location] = url.split("?to=");
    if (location !== undefined) response.writeHead(302, { location });
    response.end("ok");
  });
  const run = rig.open({ ...egress });
  const get = (target: string) =>
    run.send(
      buildRequest({ url: `http://${target}` }),
      new AbortController().signal,
    );
  return { decisions: lines, egress, get, rig, rules, seen };
}

const chain = (test: (at: number) => string) =>
  Array.from({ length: 80 }, (_, at) => test(at)).join(" || ");

const hostRows = [
  `forbid (principal, action == Action::"grantEgress", resource == ${ADMIN});`,
  `forbid (principal, action, resource in ${ADMIN});`,
  `${FORBID} when { resource.host like "adm*" };`,
  `${FORBID} when { resource in [${ADMIN}] };`,
  `${FORBID} when { [${ADMIN}].contains(resource) };`,
  `${FORBID} when { ["a.test", "admin.example.com"].contains(resource.host) };`,
  `${FORBID} unless { resource != ${ADMIN} };`,
  `${FORBID} when { resource == ${ADMIN} && 9223372036854775807 + context.port < 0 };`,
  `${FORBID} unless { (if resource == ${ADMIN} then ["HEAD"] else ["GET"]).contains(context.method) };`,
  `${FORBID} unless { (resource == ${ADMIN}) == false };`,
  `${FORBID} when { [resource.host, "a"].containsAny(["admin.example.com", "b"]) };`,
  `${FORBID} when { principal.namespace == "team-a" && resource == ${ADMIN} };`,
  `${FORBID} when { ${chain((at) => `resource.host == "h${at}.test"`)} || resource == ${ADMIN} };`,
].map((forbid) => ({
  forbid,
  denied: [
    "admin.example.com",
    "ADMIN.example.com",
    "admin.example.com.",
    "admin.example.com:80",
    "%61dmin.example.com",
  ],
  allowed: ["api.example.com"],
}));

const patternRows = [
  ...[
    `forbid (principal, action, resource in ${INTERNAL});`,
    `${FORBID} when { resource.host like "*.internal.example.com" };`,
  ].map((forbid) => ({
    forbid,
    denied: ["db.internal.example.com", "a.b.internal.example.com"],
    allowed: ["internal.example.com"],
  })),
  ...[
    `${FORBID} unless { resource == HostPattern::"*.example.com" };`,
    `${FORBID} unless { ["*.example.com"].contains(resource.host) };`,
    `${FORBID} unless { resource in HostPattern::"example.com" };`,
    `${FORBID} unless { resource.host like "\\*.example.com" };`,
    `${FORBID} unless { resource == (if context.port == 80 then HostPattern::"*.example.com" else ${ADMIN}) };`,
  ].map((forbid) => ({ forbid, denied: [], allowed: ["a.b.example.com"] })),
];

const ADMIN_PATHS = [
  "/admin",
  "/admin/",
  "/admin/users",
  "/admin?a",
  "/a/../admin",
  "/%61dmin",
  "/Admin",
  "//admin",
  "/admin;x/users",
  "/%61dmin/%ff",
  "/admin%2fusers",
  "/admin%5Cusers",
  "/%2fadmin",
  "/;x/admin",
  "/%2561dmin",
  "/a/%252e%252e/admin",
  "/./admin",
  "/a/%2E%2E/admin",
  "/a/..%2fadmin",
  "/a/..;/admin",
  "/a/%2e%2e;/admin",
  "/a;x%2fb",
];
const OTHER_PATHS = ["/", "/v1/admin", "/projects/group%2Fproject", "/a;b"];

interface PathRow {
  condition: string;
  pathPrefix?: string;
  denied: string[];
  allowed: string[];
}

const pathRows: PathRow[] = [
  ...[
    'when { context.path == "/admin" }',
    'when { "/admin" == context["path"] }',
    'when { ["/root", "/admin"].contains(context.path) }',
    'when { ["/root", "/admin"].containsAll([context.path]) }',
    'when { [context.path].containsAny(["/root", "/admin"]) }',
    'unless { context.path != "/admin" }',
    'when { if context.port == 80 then context.path == "/admin" else false }',
    `when { ${chain((at) => `context.path == "/p${at}"`)} || context.path == "/admin" }`,
  ].map((condition) => ({
    condition,
    denied: ADMIN_PATHS,
    allowed: [...OTHER_PATHS, "/administrators"],
  })),
  {
    condition: 'when { context.path like "/admin*" }',
    pathPrefix: "",
    denied: [...ADMIN_PATHS, "/administrators"],
    allowed: OTHER_PATHS,
  },
  {
    condition: 'when { context.path == "/admin" }',
    pathPrefix: "/admin/",
    denied: ["/admin/users"],
    allowed: [],
  },
  {
    condition: 'when { context.path == "/v1/admin/" }',
    pathPrefix: "/v1",
    denied: ["/v1/admin/", "/v1/admin/users"],
    allowed: ["/v1/admin", "/v1/prices"],
  },
  {
    condition: 'when { context.path like "/v1/*/keys" }',
    denied: ["/v1/a/keys", "/v1/a/keys/1"],
    allowed: ["/v1/a/keystone"],
  },
  {
    condition: 'when { context.path == "/Teams/a%40b" }',
    denied: ["/teams/a@b", "/Teams/a%40b/c"],
    allowed: ["/teams/a"],
  },
  ...[
    'unless { context.path == "/v1" }',
    'unless { context.path like "/v1*" }',
    'unless { ["/v1", "/v2"].contains(context.path) }',
    'unless { context.path == (if context.port == 80 then "/v1" else "/v2") }',
    'unless { (if context.port == 80 then ["/v1"] else ["/v2"]).contains(context.path) }',
    'unless { context == { method: "GET", path: "/v1", scheme: "http", port: 80 } }',
    'when { context.path != "/v1" }',
    'when { context.path == "" || context.path == "/" }',
  ].map((condition) => ({
    condition,
    pathPrefix: "/v1",
    denied: [],
    allowed: ["/v1", "/v1/", "/v1/prices", "/v1/A%20b;c"],
  })),
  {
    condition: 'when { context.path != "/v1" || context.path == "/v1/admin" }',
    pathPrefix: "/v1",
    denied: ["/v1/admin", "/v1/%61dmin/users"],
    allowed: ["/v1/prices"],
  },
  {
    condition:
      'when { context.path like "/admin*" } unless { context.path == "/admin/health" }',
    denied: ["/admin/users", "/admin/HEALTH", "/admin/health/..%2fusers"],
    allowed: ["/admin/health", "/admin/health/live"],
  },
  {
    condition:
      'when { context == { method: "GET", path: "/admin", scheme: "http", port: 80 } }',
    denied: ["/admin"],
    allowed: ["/v1"],
  },
];

describe.each(["operator", "composition"] as const)(
  "egress/forbids in the %s policy",
  (layer) => {
    async function expectDecisions(
      run: Awaited<ReturnType<typeof open>>,
      denied: readonly string[],
      allowed: readonly string[],
    ) {
      for (const target of denied)
        expect(textOf(await run.get(target)), target).toContain(
          `${NAMES[layer]} forbids`,
        );
      expect([...run.rig.lookedUp, ...run.rig.dialled]).toEqual([]);
      for (const target of allowed)
        expect(textOf(await run.get(target)), target).toBe("ok");
    }

    it.each([...hostRows, ...patternRows])(
      "applies $forbid to the hosts of a wider pattern",
      async ({ allowed, denied, forbid }) => {
        const run = await open({ [layer]: `${PERMIT}\n${forbid}` });

        await expectDecisions(run, denied, allowed);
      },
    );

    it.each(pathRows)(
      "applies $condition to the paths below $pathPrefix",
      async ({ allowed, condition, denied, pathPrefix = "" }) => {
        const host = "api.example.com";
        const policy = `${PERMIT}\n${FORBID} ${condition};`;
        const run = await open({ [layer]: policy }, { host, pathPrefix });
        const onHost = (path: string) => `${host}${path}`;

        await expectDecisions(run, denied.map(onHost), allowed.map(onHost));
      },
    );

    it("applies an allowlist of paths for one host of a pattern", async () => {
      const forbid = `${FORBID} when { resource == ${ADMIN} } unless { context.path == "/v1" };`;
      const run = await open({ [layer]: `${PERMIT}\n${forbid}` });

      await expectDecisions(
        run,
        ["admin.example.com/v2", "admin.example.com/v1/..%2fv2"],
        ["admin.example.com/v1/prices", "api.example.com/v1/..%2fv2"],
      );
    });

    it("applies a forbid that reads the path without naming an action", async () => {
      const forbid =
        'forbid (principal, action, resource) when { context has path && context.path == "/admin" };';
      const run = await open({ [layer]: `${PERMIT}\n${forbid}` });

      await expectDecisions(run, ["a.example.com/admin"], ["a.example.com/b"]);
    });
  },
);

describe("egress/forbids", () => {
  const forbidAdmin = `forbid (principal, action, resource == ${ADMIN});`;

  it("denies a request without quoting its path, and suggests no rule", async () => {
    const composition = `forbid (principal, action, resource is HostPattern) when { action == Action::"grantEgress" && context.path == "/admin" };`;
    const { decisions, get, rules } = await open({ composition });
    const target = "api.example.com/admin/secret";
    const remedy =
      "to allow it, narrow that policy's forbid rule for grantEgress";

    expect(await get(target)).toEqual({
      kind: "refused",
      error: `sandbox.egress: the compositionPolicy forbids this request to host "api.example.com": ${remedy}`,
      summary: `sandbox.egress: the compositionPolicy forbids this request to the host: ${remedy}`,
      afterRedirect: false,
      isDenial: true,
    });
    expect(decisions).toHaveLength(1);
    expect(JSON.stringify(decisions)).not.toMatch(/secret|api\.example/u);
    const url = `http://${target}`;
    expect(missingRule(rules, { method: "GET", url })).toBeNull();
  });

  it("does not follow a redirect to a forbidden host", async () => {
    const { get, rig, seen } = await open({ composition: forbidAdmin });

    const denied = await get("a.example.com/?to=//Admin.example.com./");
    const allowed = await get("a.example.com/?to=//b.example.com/");

    expect(denied).toMatchObject({ afterRedirect: true, isDenial: true });
    expect(textOf(allowed)).toBe("ok");
    expect(rig.lookedUp).not.toContain("admin.example.com");
    expect(seen).toHaveLength(3);
  });

  it("does not apply a forbid to another principal or method", async () => {
    const operator = `${PERMIT}
      ${FORBID} when { resource == ${ADMIN} && principal.namespace == "team-a" };
      ${FORBID} when { resource == ${ADMIN} && context.method == "POST" };`;
    const teamA = await open({ operator });
    const teamB = await open({ operator }, {}, "team-b");

    expect(textOf(await teamA.get("admin.example.com"))).toContain("forbids");
    expect(textOf(await teamB.get("admin.example.com"))).toBe("ok");
  });

  it("does not evaluate a permit for exactly the granted rule again", async () => {
    const operator = `permit (principal, action == Action::"grantEgress", resource == HostPattern::"*.example.com")
      when { context.path == "/v1" }; ${forbidAdmin}`;
    const { get } = await open({ operator }, { pathPrefix: "/v1" });

    expect(textOf(await get("api.example.com/v1/prices"))).toBe("ok");
  });

  it.each([
    { name: "no forbid", forbid: "", host: "*.example.com" },
    {
      name: "an exact host, and no forbid that reads the path",
      forbid: `${forbidAdmin} ${FORBID} when { context.method == "POST" };`,
      host: "api.example.com",
    },
  ])("needs no decision with $name", async ({ forbid, host }) => {
    const run = await open({ operator: `${PERMIT}\n${forbid}` }, { host });

    expect(textOf(await run.get("api.example.com/a"))).toBe("ok");
    expect(run.decisions).toEqual([]);
  });

  it("refuses an oversized host or path without a decision", async () => {
    const { decisions, get } = await open({ composition: forbidAdmin });

    const host = await get(`${"a.".repeat(122)}example.com`);
    const path = await get(`a.example.com/${"€".repeat(1000)}`);

    expect(textOf(host)).toContain("the host is longer than 253");
    expect(textOf(path)).toContain("the encoded path is longer than 8192");
    expect(decisions).toEqual([]);
  });

  it.each([
    { name: "drops the queued decisions of runs that have ended", ends: true },
    { name: "makes the decisions of runs that still wait", ends: false },
  ])("$name", async ({ ends }) => {
    const composition = `${PERMIT} ${FORBID} when { context.path like "/admin*" };`;
    const { decisions, egress, rig } = await open({ composition });
    const controller = new AbortController();
    const send = (path: string, signal: AbortSignal) =>
      rig
        .open({ ...egress })
        .send(
          buildRequest({ url: `http://a.example.com/admin/${ends}/${path}` }),
          signal,
        );

    const sending = Array.from({ length: 200 }, (_, at) =>
      send(`${at}`, controller.signal),
    );
    await nextTurn();
    if (ends) controller.abort();
    await Promise.all(sending);
    // The queue is first in, first out, so this decision is its last.
    await send("last", new AbortController().signal);

    // A layer logs its first 32 refusals.
    if (ends) expect(decisions.length).toBeLessThan(32);
    else expect(decisions.length).toBeGreaterThan(32);
  });

  it("refuses a policy whose forbid is too deep to apply to requests", async () => {
    const branches = 'if context.path == "/a" then true else '.repeat(70);
    const operator = `${PERMIT}\n${FORBID} when { ${branches} false };`;

    await expect(open({ operator })).rejects.toThrow("too complex");
  });

  describe("while the policy engine does not decide", () => {
    const request = buildRequest({ url: "http://api.example.com/" });
    const openRig = () => rigs.http((_, response) => response.end("ok"));

    it("denies the request", async () => {
      const rig = await openRig();
      const findForbid = () => Promise.reject(new Error("its queue is full"));

      const result = await rig
        .open({ findForbid })
        .send(request, new AbortController().signal);

      expect(result).toMatchObject({ kind: "refused", isDenial: true });
      expect(textOf(result)).toContain("policy engine");
      expect(rig.lookedUp).toEqual([]);
    });

    it("queues one decision per run, and sends nothing after the run ends", async () => {
      const rig = await openRig();
      const pending: ((policy: null) => void)[] = [];
      const run = rig.open({
        findForbid: () => new Promise((resolve) => pending.push(resolve)),
      });
      const controller = new AbortController();

      const sending = [1, 2, 3].map(() => run.send(request, controller.signal));
      await expect.poll(() => pending.length).toBe(1);
      controller.abort();
      const results = await Promise.all(sending);
      pending[0]?.(null);
      await nextTurn();

      expect(results.map(textOf).join()).toContain("the run has ended");
      expect(pending).toHaveLength(1);
      expect(rig.lookedUp).toEqual([]);
    });
  });
});
