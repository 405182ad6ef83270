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

/** An example from the page: a policy and its documented decisions. */
interface Example {
  readonly action: string;
  readonly policy: string;
  readonly rows: readonly (readonly [request: string, decision: string])[];
}

const EXAMPLES = examples();
const DECISIONS = EXAMPLES.flatMap(({ action, policy, rows }) =>
  action === "dialAddress"
    ? []
    : rows.map(([request, decision]) => ({ policy, request, decision })),
);

describe("docs/cedar-policy.md", () => {
  const engine = createTestPolicyEngine();
  afterAll(() => engine.close());

  async function compiled(policy: string) {
    const result = await engine.compile(policy);
    if (result.kind === "error") throw new Error(result.message);
    return result.policy;
  }

  it("has no policy with a warning, nor do the other pages and the examples", async () => {
    const policies = committedFiles()
      .filter((file) => /^(?!test).*\.(?:md|cedar|yaml)$/u.test(file))
      .flatMap(policiesIn);

    expect(policies.length).toBeGreaterThan(30);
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

  it("has at least 25 example requests, with both permits and denials", () => {
    expect(DECISIONS.length).toBeGreaterThanOrEqual(25);
    expect(new Set(DECISIONS.map(({ decision }) => decision))).toEqual(
      new Set(["permit", "deny"]),
    );
  });

  it.each(DECISIONS)(
    "evaluates the example $request to $decision",
    async (row) => {
      const [principal, request] = parseRequest(row.request);

      const { allowed } = await engine.decide(
        await compiled(row.policy),
        principal,
        request,
      );

      expect(allowed ? "permit" : "deny").toBe(row.decision);
    },
  );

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

  it("lists the prefixes that the dialAddress example compiles to", async () => {
    const example = EXAMPLES.find(({ action }) => action === "dialAddress");
    const { dialAddress } = await compiled(example?.policy ?? "");

    const cidrs = (text: string) =>
      [...text.matchAll(/`([^`]+)`/g)].map((match) => match[1]);
    expect(
      example?.rows.map(([list, prefixes]) => [list, cidrs(prefixes)]),
    ).toEqual([
      ["forbid", dialAddress.forbid.map(({ cidr }) => cidr)],
      ["permit", dialAddress.permit.map(({ cidr }) => cidr)],
    ]);
  });
});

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
      const rows = [...section.matchAll(/^\|(.+)\|(.+)\|$/gm)]
        .map(
          (match) => [match[1]?.trim() ?? "", match[2]?.trim() ?? ""] as const,
        )
        .filter(([first]) => !/^(?:-+|Request|List)$/.test(first));
      return { action, policy, rows };
    });
}

/** Parses a table cell such as `` `spendCredential registry` from `ghcr.io/x` for `team-a` ``. */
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
  const [first = "", second = ""] = (match["rest"] ?? "").trim().split(" ");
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
          namespace: null,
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
