import { beforeAll, describe, expect, it } from "vitest";

import { type Cedar, loadCedar } from "../../../src/admission/cedar/cedar.js";
import { createEvaluator } from "../../../src/admission/cedar/evaluator.js";

let cedar: Cedar;
beforeAll(async () => {
  ({ cedar } = await loadCedar());
});

/** Compiles a policy and returns its error message; null if it compiles. */
function refusalOf(text: string): string | null {
  const reply = createEvaluator(cedar)({
    kind: "compile",
    hash: text,
    text,
    layer: "composition",
  });
  if (reply.kind === "compiled") return null;
  return reply.kind === "refused" ? reply.message : reply.kind;
}

const pull = (id: string) =>
  `permit (principal, action == Action::"pullModule", resource in Repository::"${id}");`;
const egress = (id: string) =>
  `@id("e") permit (principal, action == Action::"grantEgress", resource) when { [HostPattern::"${id}"].contains(resource) };`;

describe("admission/cedar/literals", () => {
  it.each([
    "ghcr.io",
    "ghcr.io/",
    "ghcr.io/example",
    "ghcr.io/example/",
    "index.docker.io/library",
    "localhost/x",
    "localhost:5000/x",
    "reg:5000",
    "[::1]:5000/x",
    "10.0.0.1/x",
    "https://example.com",
    "https://example.com/A/b",
    "https://example.com/a:b",
    "https://example.com:8443/a",
    "http://localhost:8080/a",
  ])("accepts the location %s", (id) => {
    expect(refusalOf(pull(id))).toBeNull();
  });

  it.each([
    ["docker.io/acme", 'Docker Hub is "index.docker.io"'],
    ["registry-1.docker.io/acme", 'Docker Hub is "index.docker.io"'],
    ["GHCR.IO/secure", "a host must be lower case"],
    ["ghcr.io/Secure", "a repository must be lower case"],
    ["ghcr.io:443/secure", 'default port: "ghcr.io"'],
    ["https://example.com:443/a", 'default port: "example.com"'],
    ["http://localhost:80/a", 'omit the default port: "localhost"'],
    ["https://Example.com/a", "host must be lower case"],
    ["HTTPS://example.com/a", "expected https:// or http://, in lower case"],
    ["ghcr.io./secure", "a host must not end with a dot"],
    ["ghcr.io/secure/*", 'a location cannot contain "*"'],
    ["ghcr.io/secure:v1", 'omit the tag or digest: "ghcr.io/secure"'],
    ["ghcr.io/secure@sha256:ab", 'tag or digest: "ghcr.io/secure"'],
    ["reg:5000/a/b:V1@sha256:ab", 'tag or digest: "reg:5000/a/b"'],
    ["https://example.com/a?b", "without user, query or whitespace"],
    ["https://me@example.com/a", "without user, query or whitespace"],
    ["me@ghcr.io/a", "without user, query or whitespace"],
    ["library/nginx", "expected a registry first"],
    ["/example", "expected a host"],
  ])("refuses the non-canonical location %s", (id, want) => {
    const refusal = refusalOf(pull(id));

    expect(refusal).toMatch(`rule "policy0": Repository::"${id}": `);
    expect(refusal).toContain(want);
  });

  it.each(["example.com", "*.example.com", "com", "10.0.0.1", "::1", "[::1]"])(
    "accepts the host %s",
    (id) => {
      expect(refusalOf(egress(id))).toBeNull();
    },
  );

  it.each([
    ["API.Example.com", "host must be lower case"],
    [".example.com", "expected a host"],
    ["example.com.", "end with a dot"],
    ["*", 'with no other "*"'],
    ["a.*.com", 'with no other "*"'],
    ["https://example.com", "without scheme and path"],
    ["example.com:443", "the port is context.port"],
  ])("refuses the non-canonical host %s", (id, want) => {
    const refusal = refusalOf(egress(id));

    expect(refusal).toMatch(`rule "e": HostPattern::"${id}": `);
    expect(refusal).toContain(want);
  });

  it.each([
    [
      'a Request principal other than "self"',
      'forbid (principal == Request::"me", action == Action::"setEnv", resource);',
      'rule "policy0": Request::"me": expected Request::"self", the only one',
    ],
    [
      'a Module principal other than "module"',
      'forbid (principal == Module::"me", action, resource);',
      'rule "policy0": Module::"me": expected Module::"module", the only one',
    ],
    [
      "a requireSignature rule whose condition reads the principal",
      'permit (principal, action == Action::"requireSignature", resource) when { principal.namespace == "prod" };',
      'rule "policy0": a requireSignature rule cannot refer to the principal: the requirement applies to every principal',
    ],
    [
      "a trustSigner rule whose condition reads the principal",
      'permit (principal, action == Action::"trustSigner", resource) when { principal.namespace == "prod" };',
      'rule "policy0": a trustSigner rule cannot refer to the principal: a signer is trusted for every principal',
    ],
    [
      "a requireSignature rule whose scope constrains the principal",
      '@id("s") permit (principal is Module, action in [Action::"requireSignature"], resource);',
      expect.stringMatching(
        /^rule "s": a requireSignature rule .* the principal:/,
      ) as string,
    ],
  ])("refuses %s", (_name, text, want) => {
    expect(refusalOf(text)).toEqual(want);
  });

  it("checks every entity in a set of 20,000", () => {
    const hosts = Array.from(
      { length: 20_000 },
      (_, i) => `HostPattern::"h${i}"`,
    );
    const rule = (last: string) =>
      `permit (principal, action == Action::"grantEgress", resource) when { [${[...hosts, `HostPattern::"${last}"`].join(",")}].contains(resource) };`;

    expect(refusalOf(rule("last"))).toBeNull();
    expect(refusalOf(rule("LAST"))).toContain("host must be lower case");
  });

  it("warns only about a permit with an unconstrained action", () => {
    const reply = createEvaluator(cedar)({
      kind: "compile",
      hash: "h",
      layer: "composition",
      text: `permit (principal, action, resource) when { principal.namespace == "a" };
        forbid (principal, action, resource);
        permit (principal, action == Action::"setEnv", resource);`,
    });

    expect(reply).toMatchObject({
      kind: "compiled",
      report: {
        warnings: [
          'rule "policy0" permits every action, pullModule and spendCredential included',
        ],
      },
    });
  });
});
