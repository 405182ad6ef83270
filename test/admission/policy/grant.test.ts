import { describe, expect, it } from "vitest";

import type { AuthorizationRequest } from "../../../src/admission/cedar/actions.js";
import { AdmissionError } from "../../../src/admission/index.js";
import type { EgressRule } from "../../../src/admission/manifest/manifest.js";
import {
  grantRequirements,
  NO_GRANTS,
} from "../../../src/admission/policy/grant.js";
import { fakeLayer, manifestOf } from "./fixtures.js";

const MODULE = "OCI ghcr.io/example/greeter@sha256:ab";

const rule = (rest: Partial<EgressRule> = {}): EgressRule => ({
  host: "api.example.com",
  methods: ["GET"],
  pathPrefix: "",
  scheme: "https",
  port: 443,
  ...rest,
});

const all = {
  privateTmp: true,
  egress: [rule({ methods: ["GET", "POST"], pathPrefix: "/v1" })],
  env: [
    { name: "A", credential: "db", key: "url" },
    { name: "B", credential: "api", key: "token" },
  ],
  credentials: ["cmdb", "db"],
};

const everyAction = [
  "usePrivateTmp",
  "grantEgress",
  "setEnv",
  "spendCredential",
] as const;

const permitsAll = () => fakeLayer(() => true);

/** The authorization requests for the `all` requirements fixture, in order. */
const requests: AuthorizationRequest[] = [
  { action: "usePrivateTmp" },
  {
    action: "grantEgress",
    host: "api.example.com",
    method: "GET",
    path: "/v1",
    scheme: "https",
    port: 443,
  },
  {
    action: "grantEgress",
    host: "api.example.com",
    method: "POST",
    path: "/v1",
    scheme: "https",
    port: 443,
  },
  { action: "setEnv", keys: ["A", "B"] },
  { action: "spendCredential", credential: "db", repository: null },
  { action: "spendCredential", credential: "api", repository: null },
  { action: "spendCredential", credential: "cmdb", repository: null },
  { action: "spendCredential", credential: "db", repository: null },
];

const noPolicy = (requirement: string, grant: string) =>
  `${requirement}, but the runtime has no --sandbox-policy-file, which is required to grant ${grant}`;

/** The refusal text after `module <type> <location> requires `, for each capability. */
const refusalCases = [
  {
    name: "a private /tmp",
    requires: { privateTmp: true },
    requirement: "a private /tmp (requires.filesystem.privateTmp)",
    without: noPolicy(
      "a private /tmp (requires.filesystem.privateTmp)",
      "sandbox capabilities",
    ),
    suffix: " for this request",
  },
  {
    name: "egress",
    requires: { egress: [rule()] },
    requirement:
      'egress GET to host "api.example.com" (requires.egress.http[0])',
    without: noPolicy("egress (requires.egress.http)", "egress (grantEgress)"),
    suffix: "",
  },
  {
    name: "env",
    requires: { env: all.env },
    requirement: "env [A, B] (requires.env)",
    without: noPolicy("env [A, B] (requires.env)", "sandbox capabilities"),
    suffix: " (setEnv)",
  },
  {
    name: "a credential",
    requires: { credentials: ["cmdb"] },
    requirement: 'credential "cmdb" (requires.credentials[0])',
    without: noPolicy(
      'credential "cmdb" (requires.credentials[0])',
      "step credentials (spendCredential)",
    ),
    suffix: "",
  },
];

async function refusal(promise: Promise<unknown>): Promise<AdmissionError> {
  const thrown: unknown = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(thrown).toBeInstanceOf(AdmissionError);
  return thrown as AdmissionError;
}

describe("admission/policy/grant", () => {
  it("grants nothing and evaluates no policy for a module that requires nothing", async () => {
    const operator = permitsAll();

    const grants = await grantRequirements(manifestOf(), MODULE, null, {
      composition: null,
      operator,
    });

    expect(grants).toBe(NO_GRANTS);
    expect(operator.requests).toEqual([]);
  });

  it("grants what the manifest requests and both layers permit", async () => {
    const composition = fakeLayer(() => true, everyAction);
    const operator = permitsAll();

    const grants = await grantRequirements(
      manifestOf({ env: all.env, credentials: all.credentials }),
      MODULE,
      "registry",
      { composition, operator },
    );

    expect(grants.env).toEqual(all.env);
    expect(grants.credentials).toEqual(["cmdb", "db"]);
    expect([...grants.carried].sort()).toEqual(["api", "cmdb", "db"]);
    expect(composition.requests).toEqual(requests.slice(3));
    expect(operator.requests).toEqual(requests.slice(3));
  });

  it.each(refusalCases)(
    "explains the refusal of $name for each layer, and without an operator policy",
    async (row) => {
      const manifest = manifestOf(row.requires);
      const yes = fakeLayer(() => true, everyAction);
      const no = fakeLayer(() => false, everyAction);

      const without = await refusal(
        grantRequirements(manifest, MODULE, null, {
          composition: yes,
          operator: null,
        }),
      );
      const byComposition = await refusal(
        grantRequirements(manifest, MODULE, null, {
          composition: no,
          operator: yes,
        }),
      );
      const byOperator = await refusal(
        grantRequirements(manifest, MODULE, null, {
          composition: yes,
          operator: no,
        }),
      );

      expect([without.code, without.message]).toEqual([
        "operator-policy-missing",
        `module ${MODULE} requires ${row.without}`,
      ]);
      expect([byComposition.code, byComposition.message]).toEqual([
        "composition-refused",
        `module ${MODULE} requires ${row.requirement}, which the compositionPolicy does not permit${row.suffix}`,
      ]);
      expect([byOperator.code, byOperator.message]).toEqual([
        "operator-refused",
        `module ${MODULE} requires ${row.requirement}, which the operator policy (--sandbox-policy-file) does not permit${row.suffix}`,
      ]);
    },
  );

  it("names the environment variable whose credential a layer refuses", async () => {
    const manifest = manifestOf({ env: all.env });
    const notApi = (request: AuthorizationRequest) =>
      request.action !== "spendCredential" || request.credential !== "api";

    const byComposition = await refusal(
      grantRequirements(manifest, MODULE, null, {
        composition: fakeLayer(notApi, everyAction),
        operator: permitsAll(),
      }),
    );
    const byOperator = await refusal(
      grantRequirements(manifest, MODULE, null, {
        composition: null,
        operator: fakeLayer(notApi),
      }),
    );

    expect(byComposition.message).toBe(
      `module ${MODULE} requires env B from credential "api", which the compositionPolicy does not permit (spendCredential)`,
    );
    expect(byOperator.code).toBe("operator-refused");
    expect(byOperator.message).toMatch(
      /env B from credential "api", .* \(spendCredential\)$/,
    );
  });

  it.each(requests.map((refused) => ({ refused })))(
    "refuses the module when either layer denies one $refused.action request",
    async ({ refused }) => {
      const manifest = manifestOf(all);
      const same = (request: AuthorizationRequest) =>
        JSON.stringify(request) === JSON.stringify(refused);
      const refuses = () => fakeLayer((request) => !same(request), everyAction);

      const byComposition = await refusal(
        grantRequirements(manifest, MODULE, null, {
          composition: refuses(),
          operator: permitsAll(),
        }),
      );
      const byOperator = await refusal(
        grantRequirements(manifest, MODULE, null, {
          composition: null,
          operator: refuses(),
        }),
      );

      expect(byComposition.code).toBe("composition-refused");
      expect(byOperator.code).toBe("operator-refused");
    },
  );

  it("evaluates the compositionPolicy first, and only for the actions that it names", async () => {
    const composition = fakeLayer(() => false, ["setEnv"]);
    const operator = fakeLayer(() => false);
    const manifest = manifestOf({ privateTmp: true, env: all.env });

    const error = await refusal(
      grantRequirements(manifest, MODULE, null, { composition, operator }),
    );

    // The operator policy, if evaluated first, would have refused the private /tmp.
    expect(error.code).toBe("composition-refused");
    expect(composition.requests).toEqual([
      { action: "setEnv", keys: ["A", "B"] },
    ]);
    expect(operator.requests).toEqual([]);
  });

  it("does not restrict actions that the compositionPolicy does not name", async () => {
    const composition = fakeLayer(() => false);

    const grants = await grantRequirements(
      manifestOf({ credentials: ["cmdb"] }),
      MODULE,
      null,
      { composition, operator: permitsAll() },
    );

    expect(grants.credentials).toEqual(["cmdb"]);
  });

  it.each([
    {
      name: "in requires.credentials",
      requires: { credentials: ["cmdb", "registry"] },
      want: 'credential "registry" (requires.credentials[1])',
    },
    {
      name: "as an environment variable",
      requires: { env: [{ name: "A", credential: "registry", key: "k" }] },
      want: 'env A from credential "registry"',
    },
  ])("never gives a module its pull credential $name", async (row) => {
    const error = await refusal(
      grantRequirements(manifestOf(row.requires), MODULE, "registry", {
        composition: null,
        operator: permitsAll(),
      }),
    );

    expect([error.code, error.message]).toEqual([
      "credential-refused",
      `module ${MODULE} requires ${row.want}, with which the module is pulled: a module never sees its pull credential; use a separate credential`,
    ]);
  });

  it("returns the private /tmp and egress grants that the layers permit", async () => {
    const operator = permitsAll();

    const grants = await grantRequirements(
      manifestOf({ privateTmp: true, egress: [rule()] }),
      MODULE,
      null,
      { composition: null, operator },
    );

    expect(grants).toMatchObject({
      privateTmp: true,
      egress: { rules: [rule()], dial: operator.dialAddress },
    });
  });
});
