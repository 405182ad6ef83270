import { afterAll, describe, expect, it } from "vitest";

import {
  actionNames,
  type AuthorizationRequest,
} from "../../src/admission/cedar/actions.js";
import { type Principal } from "../../src/admission/cedar/policy.js";
import { policySchema } from "../../src/admission/cedar/schema.js";
import { createTestPolicyEngine } from "../support/policy-engine.js";
import { committedFiles, textOf } from "../support/committed-files.js";

const DOC = textOf("docs/cedar-policy.md");

/** An example from the page. */
interface Example {
  readonly action: string;
  readonly policy: string;
}

const EXAMPLES = examples();

/** What the example of each action must decide. `team-a/*` is a generated name in that namespace. */
const DECISIONS = [
  { request: "`pullModule ghcr.io/example/greeter`", want: "permit" },
  { request: "`pullModule ghcr.io/example-evil/greeter`", want: "deny" },
  {
    request:
      "`pullModule https://modules.example.com/released/fn.wasm` for `team-a`",
    want: "permit",
  },
  {
    request:
      "`pullModule https://modules.example.com/released/fn.wasm` for `team-b`",
    want: "deny",
  },
  {
    request: "`spendCredential registry` from `ghcr.io/example/greeter`",
    want: "permit",
  },
  { request: "`spendCredential registry`", want: "deny" },
  { request: "`spendCredential cmdb`", want: "permit" },
  { request: "`usePrivateTmp` for `prod-eu`", want: "permit" },
  { request: "`usePrivateTmp` for `dev`", want: "deny" },
  { request: "`setEnv DATABASE_URL`", want: "permit" },
  { request: "`setEnv DATABASE_URL LD_PRELOAD`", want: "deny" },
  { request: "`grantEgress GET https://api.example.com`", want: "permit" },
  { request: "`grantEgress GET https://*.example.com`", want: "permit" },
  { request: "`grantEgress GET https://badexample.com`", want: "deny" },
  {
    request: "`grantEgress GET https://db.internal.example.com`",
    want: "deny",
  },
  {
    request: "`composeResource add apps/Deployment web team-a/*` for `team-a`",
    want: "permit",
  },
  {
    request:
      "`composeResource add apps/Deployment web team-a/shop` for `team-a`",
    want: "deny",
  },
  { request: "`composeResource modify example.org/XApp`", want: "permit" },
  {
    request:
      "`requireResource core/ConfigMap shared-settings team-a` for `team-a`",
    want: "permit",
  },
  {
    request:
      "`requireResource core/ConfigMap shared-settings team-b` for `team-a`",
    want: "deny",
  },
  {
    request:
      "`requireResource apiextensions.crossplane.io/EnvironmentConfig example.org/team=team-a` for `team-a`",
    want: "permit",
  },
  {
    request:
      "`requireResource apiextensions.crossplane.io/EnvironmentConfig example.org/team=team-a` for `team-b`",
    want: "deny",
  },
  { request: "`setCondition HookReady True`", want: "permit" },
  { request: "`setCondition Approved True`", want: "deny" },
  { request: "`setContext add hooks.example.org/settings`", want: "permit" },
  {
    request: "`setContext remove apiextensions.crossplane.io/environment`",
    want: "deny",
  },
  { request: "`requireSignature ghcr.io/secure/greeter`", want: "permit" },
  { request: "`requireSignature ghcr.io/secure-not/greeter`", want: "deny" },
  {
    request:
      "`trustSigner ghcr.io/example/greeter https://accounts.google.com jo@example.com`",
    want: "permit",
  },
  {
    request:
      "`trustSigner ghcr.io/example/greeter https://issuer.example.net jo@example.com`",
    want: "deny",
  },
];

describe("docs/cedar-policy.md", () => {
  const engine = createTestPolicyEngine();
  afterAll(() => engine.close());

  async function compiled(policy: string) {
    const isOperators = /requireSignature|trustSigner|dialAddress/u.test(
      policy,
    );
    const layer = isOperators ? "operator" : "composition";
    const result = await engine.compile(policy, layer);
    if (result.kind === "error") throw new Error(result.message);
    return result.policy;
  }

  it("has no policy with a warning, nor do the other pages and the examples", async () => {
    const policies = committedFiles()
      .filter((file) => /^(?!test).*\.(?:md|cedar|yaml)$/u.test(file))
      .flatMap(policiesIn);

    expect(policies.length).toBeGreaterThan(25);
    for (const policy of policies)
      expect(await compiled(policy), policy).toMatchObject({
        warnings: [],
        defaultAllowWarnings: [],
      });
  });

  it("lists every attribute of the principal", () => {
    const listed = DOC.matchAll(/^\| `principal\.(\w+)` /gm);
    const [, known = ""] = /entity Request \{(.*)\}/.exec(policySchema()) ?? [];

    expect([...listed].map(([, name]) => name).sort()).toEqual(
      [...known.matchAll(/(\w+): String/g)].map(([, name]) => name).sort(),
    );
  });

  it("has one example for each action, all of which compile", async () => {
    expect(EXAMPLES.map(({ action }) => action)).toEqual([...actionNames]);
    for (const { action, policy } of EXAMPLES) {
      const { scopedActions } = await compiled(policy);
      expect([...scopedActions]).toEqual([action]);
    }
  });

  it.each(DECISIONS)("evaluates the example $request to $want", async (row) => {
    const [principal, request] = parseRequest(row.request);

    const { allowed } = await engine.decide(
      await compiled(exampleOf(request.action)),
      principal,
      request,
    );

    expect(allowed ? "permit" : "deny").toBe(row.want);
  });

  it("starts with a rule that grants egress to one namespace", async () => {
    const policy = await compiled(/```cedar\n(.*?)```/s.exec(DOC)?.[1] ?? "");
    const isGranted = async (namespace: string) => {
      const [principal, request] = parseRequest(
        `\`grantEgress GET https://api.example.com\` for \`${namespace}\``,
      );
      return (await engine.decide(policy, principal, request)).allowed;
    };

    expect(await isGranted("platform")).toBe(true);
    expect(await isGranted("team-a")).toBe(false);
  });

  it("compiles the dialAddress example to its address ranges", async () => {
    const { dialAddress } = await compiled(exampleOf("dialAddress"));

    expect(dialAddress.forbid.map(({ cidr }) => cidr)).toEqual([
      "203.0.113.0/24",
      "127.0.0.0/8",
      "::1/128",
    ]);
    expect(dialAddress.permit.map(({ cidr }) => cidr)).toEqual([
      "10.96.0.0/12",
    ]);
  });
});

function exampleOf(action: string): string {
  return EXAMPLES.find((example) => example.action === action)?.policy ?? "";
}

/** Finds whole policies: Cedar files, Cedar code blocks and `compositionPolicy` values. */
function policiesIn(file: string): string[] {
  const text = textOf(file);
  if (file.endsWith(".cedar")) return [text];
  const blocks = text.matchAll(/```cedar.*\n(?!when)([^]*?)```/gu);
  const values = text.matchAll(
    /^( *)compositionPolicy: \|-?\n((?:\1 .*\n|\n)+)/gmu,
  );
  return [...blocks, ...values].map((match) => match.at(-1) ?? "");
}

/** Parses the sections under "Examples by action". */
function examples(): Example[] {
  const part = DOC.slice(
    DOC.indexOf("## Examples by action"),
    DOC.indexOf("## Response checks"),
  );
  return part
    .split(/^### /m)
    .slice(1)
    .map((section) => {
      const action = /^`(\w+)`/.exec(section)?.[1] ?? "";
      const policy = /```cedar\n(.*?)```/s.exec(section)?.[1] ?? "";
      return { action, policy };
    });
}

/** Parses a request such as `` `spendCredential registry` from `ghcr.io/x` for `team-a` ``. */
function parseRequest(text: string): [Principal, AuthorizationRequest] {
  const match =
    /^`(?<action>\w+)(?<rest>[^`]*)`(?: from `(?<from>[^`]+)`)?(?: for `(?<namespace>[^`]+)`)?$/.exec(
      text,
    )?.groups ?? {};
  const principal = {
    namespace: match["namespace"] ?? "",
    xrKind: "XApp",
    claimKind: "",
  };
  const [first = "", second = "", third = ""] = (match["rest"] ?? "")
    .trim()
    .split(" ");
  switch (match["action"]) {
    case "pullModule":
      return [principal, { action: "pullModule", location: first }];
    case "requireSignature":
      return [principal, { action: "requireSignature", location: first }];
    case "trustSigner": {
      const [, , identity = ""] = (match["rest"] ?? "").trim().split(" ");
      const issuer = second;
      return [
        principal,
        { action: "trustSigner", location: first, issuer, identity },
      ];
    }
    case "spendCredential":
      return [
        principal,
        {
          action: "spendCredential",
          credential: first,
          repository: match["from"] ?? null,
        },
      ];
    case "usePrivateTmp":
      return [principal, { action: "usePrivateTmp" }];
    case "setEnv":
      return [
        principal,
        { action: "setEnv", keys: (match["rest"] ?? "").trim().split(" ") },
      ];
    case "grantEgress":
      return [principal, egress(first, second)];
    case "composeResource": {
      const [, , name = "", object = "/"] = (match["rest"] ?? "")
        .trim()
        .split(" ");
      const [objectNamespace, objectName] = object.split("/");
      return [
        principal,
        {
          action: "composeResource",
          kind: second,
          change: first as "add" | "modify" | "remove",
          name,
          target: name === "" ? "composite" : "composed",
          nameGenerated: objectName === "*",
          ...(objectNamespace && { objectNamespace }),
          ...(objectName && objectName !== "*" && { objectName }),
        },
      ];
    }
    case "setCondition":
      return [
        principal,
        {
          action: "setCondition",
          type: first,
          status: second as "True",
          target: "composite",
        },
      ];
    case "setContext":
      return [
        principal,
        { action: "setContext", change: first as "add", key: second },
      ];
    case "requireResource": {
      const [key = "", value] = second.split("=");
      return [
        principal,
        {
          action: "requireResource",
          kind: first,
          name: value === undefined ? key : null,
          labels: value === undefined ? null : [[key, value]],
          namespace: third || null,
        },
      ];
    }
    case undefined:
    default:
      throw new Error(`cannot read the row ${text}`);
  }
}

function egress(method: string, url: string): AuthorizationRequest {
  const {
    scheme = "",
    host = "",
    port,
  } = /^(?<scheme>https?):\/\/(?<host>[^:/]+)(?::(?<port>\d+))?$/.exec(url)
    ?.groups ?? {};
  return {
    action: "grantEgress",
    host,
    method,
    path: "",
    scheme,
    port: Number(port ?? (scheme === "https" ? 443 : 80)),
  };
}
