import { describe, expect, it } from "vitest";

import type { ActionName } from "../../../../src/admission/cedar/actions.js";
import { AdmissionError } from "../../../../src/admission/index.js";
import {
  demandSignature,
  type SignatureFlags,
} from "../../../../src/admission/policy/signature.js";
import { sourceParsers } from "../../../support/source-parsers.js";
import type { ModuleSource, Parsed } from "../../../../src/common/ports.js";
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

const none = { hasKey: false, hasTrustedRoot: false };
const key = { hasKey: true, hasTrustedRoot: false };
const root = { hasKey: false, hasTrustedRoot: true };

/** What is demanded, what was refused, and what the policy was asked. */
async function judge(
  source: ModuleSource,
  flags: SignatureFlags,
  {
    allowed = true,
    scoped = ["requireSignature"],
    isThere = true,
  }: {
    readonly allowed?: boolean;
    readonly scoped?: readonly ActionName[];
    readonly isThere?: boolean;
  } = {},
) {
  const asked: unknown[] = [];
  const engine = fakePolicyEngine((_policy, principal, question) => {
    asked.push(principal, question);
    return Promise.resolve({ allowed, rules: [] });
  });
  const policy = isThere ? compiledPolicy("demand", scoped) : null;
  const asker = { engine, logger: recordingLogger().logger, scope: null };
  try {
    const demand = await demandSignature(source, policy, flags, asker);
    return { asked, demand, error: null };
  } catch (thrown) {
    expect(thrown).toBeInstanceOf(AdmissionError);
    const { code, message } = thrown as AdmissionError;
    return { asked, demand: null, error: `${code}: ${message}` };
  }
}

const nobody = { namespace: "", xrKind: "", claimKind: "" };
const ociText = `OCI ghcr.io/secure/x@${digest}`;
const httpText = "HTTP https://example.com/fn.wasm";
const required =
  "the operator policy requires a cosign signature (requireSignature)";

describe("admission/policy/signature", () => {
  it("demands what the policy does, by the canonical location, and asks it whom to trust", async () => {
    const { asked, demand } = await judge(oci, key);

    expect(demand?.location).toBe("ghcr.io/secure/x");
    const signer = { issuer: "https://issuer", identity: "me" };
    expect(await demand?.trusts(signer)).toBe(true);
    const location = "ghcr.io/secure/x";
    expect(asked).toEqual([
      ...[nobody, { action: "requireSignature", location }],
      ...[nobody, { action: "trustSigner", location, ...signer }],
    ]);
  });

  it.each([
    {
      name: "with nothing to verify with",
      source: oci,
      flags: none,
      want: `${ociText}: ${required}, but the runtime has neither --cosign-key nor --cosign-trusted-root to verify it`,
    },
    {
      name: "that no signature can be of",
      source: http,
      flags: key,
      want: `${httpText}: ${required}, and only OCI modules can have one`,
    },
    {
      name: "over HTTP without a policy",
      source: http,
      flags: key,
      isThere: false,
      want: `${httpText}: --cosign-key demands a cosign signature of every module, and only OCI modules can have one`,
    },
    {
      name: "from a file without a policy",
      source: path,
      flags: root,
      isThere: false,
      want: "Path m.wasm: --cosign-trusted-root demands a cosign signature of every module, and only OCI modules can have one",
    },
  ])("refuses a module $name", async ({ source, flags, isThere, want }) => {
    const { error } = await judge(source, flags, { isThere: isThere ?? true });

    expect(error).toBe(`signature-unverifiable: cannot verify module ${want}`);
  });

  it("demands it of every OCI module without a policy, and trusts no signer then", async () => {
    for (const flags of [key, root]) {
      const { demand } = await judge(oci, flags, { isThere: false });

      expect(demand?.location).toBe("ghcr.io/secure/x");
      expect(await demand?.trusts({ issuer: "i", identity: "me" })).toBe(false);
    }
  });

  it("demands nothing without policy and flags", async () => {
    for (const source of [oci, http, path])
      expect(await judge(source, none, { isThere: false })).toEqual({
        asked: [],
        demand: null,
        error: null,
      });
  });

  it("lets a module pass that need not be signed", async () => {
    for (const source of [oci, http])
      expect(await judge(source, key, { allowed: false })).toMatchObject({
        demand: null,
        error: null,
      });
  });

  it("asks nothing of a policy that demands no signatures", async () => {
    expect(await judge(oci, key, { scoped: ["setEnv"] })).toEqual({
      asked: [],
      demand: null,
      error: null,
    });
  });

  it("does not ask about a Path module", async () => {
    expect(await judge(path, key)).toEqual({
      asked: [],
      demand: null,
      error: null,
    });
  });
});
