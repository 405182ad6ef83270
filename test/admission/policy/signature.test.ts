import { afterAll, describe, expect, it } from "vitest";

import { AdmissionError } from "../../../src/admission/index.js";
import {
  signatureRequirementFor,
  type SignatureFlags,
} from "../../../src/admission/policy/signature.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import { sourceParsers } from "../../support/source-parsers.js";
import type { ModuleSource, Parsed } from "../../../src/common/ports.js";
import { recordingLogger } from "../../function/fixtures.js";
import { compiledPolicy, fakePolicyEngine } from "./fixtures.js";

const digest = `sha256:${"a".repeat(64)}` as const;

function ok<T>(parsed: Parsed<T>): T {
  if (parsed.kind === "error") throw new Error(parsed.message);
  return parsed.value;
}

const oci: ModuleSource = {
  type: "OCI",
  ref: ok(sourceParsers.parseReference(`GHCR.io:443/secure/x@${digest}`)),
  expectedDigest: null,
  credentials: null,
};
const http: ModuleSource = {
  type: "HTTP",
  url: ok(
    sourceParsers.parseHttpUrl("https://Example.com/fn.wasm?sig=hunter2"),
  ),
  digest,
  manifest: null,
};
const path: ModuleSource = { type: "Path", path: "m.wasm", manifestPath: null };

const scoping = compiledPolicy("demand", ["requireSignature"]);
const permitting = {
  ...scoping,
  responseRules: { ...scoping.responseRules, permitted: ["requireSignature"] },
} as const;

const none = { hasKey: false, hasTrustedRoot: false };
const key = { hasKey: true, hasTrustedRoot: false };
const root = { hasKey: false, hasTrustedRoot: true };

/**
 * Returns the signature requirement or the error, and the arguments that the policy engine
 * received.
 */
async function evaluate(
  source: ModuleSource,
  flags: SignatureFlags,
  {
    allowed = true,
    hasPolicy = true,
  }: {
    readonly allowed?: boolean;
    readonly hasPolicy?: boolean;
  } = {},
) {
  const calls: unknown[] = [];
  const engine = fakePolicyEngine((_policy, principal, request) => {
    calls.push(principal, request);
    return Promise.resolve({ allowed, rules: [] });
  });
  const policy = hasPolicy ? permitting : null;
  const context = { engine, logger: recordingLogger().logger, scope: null };
  try {
    const requirement = await signatureRequirementFor(
      source,
      policy,
      flags,
      context,
    );
    return { calls, requirement, error: null };
  } catch (thrown) {
    expect(thrown).toBeInstanceOf(AdmissionError);
    const { code, message } = thrown as AdmissionError;
    return { calls, requirement: null, error: `${code}: ${message}` };
  }
}

const noPrincipal = { namespace: "", xrKind: "", claimKind: "" };
const ociText = `OCI ghcr.io/secure/x@${digest}`;
const httpText = "HTTP https://example.com/fn.wasm";
const required =
  "the operator policy requires a cosign signature (requireSignature)";
const onlyOci = "and only OCI modules can have one";
const requiredBy = (flag: string) =>
  `${flag} requires a cosign signature for every module, ${onlyOci}`;

describe("admission/policy/signature", () => {
  it("requires a signature by canonical location, and evaluates trustSigner for the signer", async () => {
    const { calls, requirement } = await evaluate(oci, key);

    expect(requirement?.location).toBe("ghcr.io/secure/x");
    const signer = { issuer: "https://issuer", identity: "me" };
    expect(await requirement?.trusts(signer)).toBe(true);
    const location = "ghcr.io/secure/x";
    expect(calls).toEqual([
      noPrincipal,
      { action: "requireSignature", location },
      noPrincipal,
      { action: "trustSigner", location, ...signer },
    ]);
  });

  it.each([
    {
      name: "that needs a signature when no cosign flag is set",
      source: oci,
      flags: none,
      want: `${ociText}: ${required}, but the runtime has neither --cosign-key nor --cosign-trusted-root to verify it`,
    },
    {
      name: "over HTTP when the policy requires a signature",
      source: http,
      flags: key,
      want: `${httpText}: ${required}, ${onlyOci}`,
    },
    {
      name: "over HTTP with --cosign-key and no policy",
      source: http,
      flags: key,
      hasPolicy: false,
      want: `${httpText}: ${requiredBy("--cosign-key")}: publish it to a registry and sign it, or exempt its URL with a forbid for requireSignature in the operator policy`,
    },
    {
      name: "from a Path with --cosign-trusted-root and no policy",
      source: path,
      flags: root,
      hasPolicy: false,
      want: `Path m.wasm: ${requiredBy("--cosign-trusted-root")}`,
    },
  ])("refuses a module $name", async ({ source, flags, hasPolicy, want }) => {
    const { error } = await evaluate(source, flags, {
      hasPolicy: hasPolicy ?? true,
    });

    expect(error).toBe(`signature-unverifiable: cannot verify module ${want}`);
  });

  it("without a policy, requires a signature for every OCI module and trusts no keyless signer", async () => {
    for (const flags of [key, root]) {
      const { requirement } = await evaluate(oci, flags, { hasPolicy: false });

      expect(requirement?.location).toBe("ghcr.io/secure/x");
      expect(await requirement?.trusts({ issuer: "i", identity: "me" })).toBe(
        false,
      );
    }
  });

  it("requires no signature without a policy or cosign flags", async () => {
    for (const source of [oci, http, path])
      expect(await evaluate(source, none, { hasPolicy: false })).toEqual({
        calls: [],
        requirement: null,
        error: null,
      });
  });

  it("requires no signature when no requireSignature rule matches", async () => {
    for (const source of [oci, http])
      expect(await evaluate(source, key, { allowed: false })).toMatchObject({
        requirement: null,
        error: null,
      });
  });

  it("skips evaluation for a Path module", async () => {
    expect(await evaluate(path, key)).toEqual({
      calls: [],
      requirement: null,
      error: null,
    });
  });
});

describe("admission/policy/signature: with Cedar", () => {
  const engine = createTestPolicyEngine();
  afterAll(() => engine.close());

  async function outcomeOf(
    text: string,
    source: ModuleSource,
    flags: SignatureFlags,
  ): Promise<string> {
    const result = await engine.compile(text, "operator");
    if (result.kind === "error") throw new Error(result.message);
    const context = { engine, logger: recordingLogger().logger, scope: null };
    return await signatureRequirementFor(
      source,
      result.policy,
      flags,
      context,
    ).then(
      (requirement) => (requirement === null ? "exempt" : "required"),
      (thrown: unknown) => (thrown as AdmissionError).code,
    );
  }

  const rule = (effect: string, resource = "", condition = "") =>
    `${effect} (principal, action == Action::"requireSignature", resource ${resource}) ${condition};`;
  const SECURE = 'in Repository::"ghcr.io/secure"';
  const OTHER = 'in Repository::"ghcr.io/other"';
  const REFUSED = "signature-unverifiable";

  // prettier-ignore
  it.each([
    ["no rule", "// No grants.", "required", REFUSED],
    ["an unrelated grant", 'permit (principal, action == Action::"usePrivateTmp", resource);', "required", REFUSED],
    ["a permit for every action", "permit (principal, action, resource);", "required", REFUSED],
    ["a forbid for every action", `forbid (principal, action, resource ${SECURE});`, "required", REFUSED],
    ["only a trustSigner rule", 'permit (principal, action == Action::"trustSigner", resource);', "required", REFUSED],
    ["an exemption for another repository", rule("forbid", OTHER), "required", REFUSED],
    ["an exemption that fails to evaluate", rule("forbid", "", "when { 9223372036854775807 + 1 > 0 }"), "required", REFUSED],
    ["an exemption for a runtime without keys", rule("forbid", "", "when { context has lacksKeys }"), "required", REFUSED],
    ["an exemption for the repository", rule("forbid", SECURE), "exempt", REFUSED],
    ["an exemption for the URL", rule("forbid", 'in Repository::"https://example.com"'), "required", "exempt"],
    ["an exemption in a list of actions", `forbid (principal, action in [Action::"trustSigner", Action::"requireSignature"], resource ${SECURE});`, "exempt", REFUSED],
    ["an exemption for everything", rule("forbid"), "exempt", "exempt"],
    ["a permit for the repository", rule("permit", SECURE), "required", "exempt"],
    ["a permit for another repository", rule("permit", OTHER), "exempt", "exempt"],
  ])("applies a key or trusted root under a policy with %s", async (_, text, wantOci, wantHttp) => {
    for (const flags of [key, root]) {
      expect(await outcomeOf(text, oci, flags)).toBe(wantOci);
      expect(await outcomeOf(text, http, flags)).toBe(wantHttp);
      expect(await outcomeOf(text, path, flags)).toBe("exempt");
    }
  });

  it("requires no signature without cosign flags if the policy has only an exemption", async () => {
    for (const source of [oci, http])
      expect(await outcomeOf(rule("forbid", OTHER), source, none)).toBe(
        "exempt",
      );
  });
});
