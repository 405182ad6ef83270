import { afterAll, describe, expect, it } from "vitest";

import {
  AdmissionError,
  compositeFromJson,
  createAdmission,
  type Admission,
  type JsonObject,
} from "../../src/admission/index.js";
import type { HttpUrl, RedirectPolicy } from "../../src/common/ports.js";
import { createRequestScope } from "../../src/common/request-scope.js";
import { createTestPolicyEngine } from "../support/policy-engine.js";
import { sourceParsers } from "../support/source-parsers.js";
import { recordingLogger } from "../function/fixtures.js";

/** Shared by the tests, because its worker threads are slow to start. */
const engine = createTestPolicyEngine();
afterAll(() => engine.close());

const admission: Admission = createAdmission({
  ceilings: {
    timeoutMs: 1000,
    timeoutText: "1s",
    memoryBytes: 65536,
    memoryText: "64Ki",
    moduleDirSet: true,
    allowUnpinnedTags: false,
  },
  parsers: sourceParsers,
  engine,
  operatorPolicy: () => null,
  gate: null,
});

const digest = `sha256:${"a".repeat(64)}`;
const ref = `ghcr.io/a/b@${digest}`;
const http = { url: "https://files.example.com/m.wasm?sig=hunter2", digest };
const permit = (...hosts: readonly string[]) =>
  hosts
    .map(
      (host) =>
        `permit(principal, action == Action::"pullModule", resource in Repository::"${host}");\n`,
    )
    .join("");
const policy = permit("https://files.example.com", "https://cdn.example.com");

/** Overrides for a step. By default, the XR chooses an HTTP URL. */
interface Step {
  readonly module?: JsonObject;
  readonly compositionPolicy?: string;
  readonly chosen?: JsonObject | string;
  readonly namespace?: string;
  readonly kind?: string;
  readonly claimRef?: JsonObject;
}

async function choose(
  {
    module = { type: "HTTP", from: "spec.module" },
    compositionPolicy = policy,
    chosen = http,
    namespace = "team-a",
    kind = "XApp",
    claimRef = {},
  }: Step,
  scope = createRequestScope({ deadlineAtMs: Infinity }),
) {
  const choice = await admission.chooseSource(
    admission.readInput({
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module,
      compositionPolicy,
    }),
    compositeFromJson({
      kind,
      metadata: { namespace },
      spec: { module: chosen, other: chosen, claimRef },
    }),
    recordingLogger().logger,
    scope,
  );
  if (choice.kind === "empty") throw new Error("no module was chosen");
  return choice;
}

async function redirectCheckOf(step: Step = {}): Promise<RedirectPolicy> {
  const { redirectPolicy } = await choose(step);
  if (redirectPolicy === null) throw new Error("there is no redirect check");
  return redirectPolicy;
}

function url(text: string): HttpUrl {
  const parsed = sourceParsers.parseHttpUrl(text);
  if (parsed.kind === "error") throw new Error(parsed.message);
  return parsed.value;
}

describe("admission/admission redirect policy", () => {
  it.each([
    {
      name: "an XR-chosen Path source",
      step: { module: { type: "Path", from: "spec.module" }, chosen: "m.wasm" },
    },
    {
      name: "an XR-chosen OCI reference",
      step: {
        module: { type: "OCI", from: "spec.module" },
        compositionPolicy: permit("ghcr.io"),
        chosen: { ref },
      },
    },
    {
      name: "a static OCI reference",
      step: { module: { type: "OCI", oci: { ref } } },
    },
    {
      name: "a static URL",
      step: { module: { type: "HTTP", http } },
    },
  ] satisfies { name: string; step: Step }[])(
    "does not check redirects for $name",
    async ({ step }) => {
      const { redirectPolicy, source } = await choose(step);

      expect(source.type).toBe(step.module.type);
      expect(redirectPolicy).toBeNull();
    },
  );

  it("allows a redirect to a permitted host, with any path and query", async () => {
    const check = await redirectCheckOf();

    await check.admit(url("https://files.example.com/other.wasm"));
    await check.admit(url("https://cdn.example.com/x?token=hunter2"));
  });

  it.each([
    {
      name: "another host",
      to: "https://evil.example.com/m.wasm",
      shown: "https://evil.example.com/m.wasm",
    },
    {
      name: "another port",
      to: "https://files.example.com:8443/m.wasm",
      shown: "https://files.example.com:8443/m.wasm",
    },
    {
      name: "a URL with a secret query, without revealing it",
      to: "https://evil.example.com/m.wasm?sig=hunter2",
      shown: "https://evil.example.com/m.wasm",
    },
  ])("refuses a redirect to $name", async ({ to, shown }) => {
    const check = await redirectCheckOf();

    const refused = check.admit(url(to));

    await expect(refused).rejects.toBeInstanceOf(AdmissionError);
    await expect(refused).rejects.toMatchObject({
      code: "pull-refused",
      message:
        "cannot resolve module: module.from: spec.module of the composite resource names a url that redirects to another location, which the compositionPolicy does not permit (pullModule)",
      detail: `redirected to "${shown}"`,
    });
  });

  it("refuses a redirect that a forbid matches, even if a permit matches too", async () => {
    const forbid = `forbid(principal, action == Action::"pullModule", resource in Repository::"https://cdn.example.com/private");\n`;
    const check = await redirectCheckOf({ compositionPolicy: policy + forbid });

    await check.admit(url("https://cdn.example.com/public/m"));
    await expect(
      check.admit(url("https://cdn.example.com/private/m")),
    ).rejects.toMatchObject({ code: "pull-refused" });
  });

  it("evaluates a redirect with the principal of the XR that chose the URL", async () => {
    const teams = `${permit("https://files.example.com")}permit(principal, action == Action::"pullModule", resource in Repository::"https://cdn.example.com") when { principal.namespace == "team-a" && principal.xrKind == "XApp" };\n`;
    const admit = async (step: Step) => {
      const check = await redirectCheckOf({
        compositionPolicy: teams,
        ...step,
      });
      await check.admit(url("https://cdn.example.com/m"));
    };

    await admit({});
    await expect(admit({ namespace: "team-b" })).rejects.toThrow("redirects");
    await expect(admit({ kind: "XOther" })).rejects.toThrow("redirects");
  });

  it("still evaluates redirects after the original request is cancelled", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    const { redirectPolicy } = await choose({}, scope);
    scope.cancel();

    // Use new locations: a cached decision would not reach the engine.
    await redirectPolicy?.admit(url("https://cdn.example.com/after-the-end"));
    await expect(
      redirectPolicy?.admit(url("https://evil.example.com/after-the-end")),
    ).rejects.toMatchObject({ code: "pull-refused" });
  });

  describe("cache key", () => {
    it("is the same for different URLs with the same policy, principal and field", async () => {
      const keys = [
        await redirectCheckOf(),
        await redirectCheckOf({ chosen: { ...http, url: `${http.url}2` } }),
      ].map(({ key }) => key);

      expect(keys[0]).toBe(keys[1]);
    });

    it.each([
      {
        name: "the policy",
        step: { compositionPolicy: `${policy}${permit("https://x.test")}` },
      },
      { name: "the namespace", step: { namespace: "team-b" } },
      { name: "the XR kind", step: { kind: "XOther" } },
      {
        name: "the module.from field (named in the refusal)",
        step: { module: { type: "HTTP", from: "spec.other" } },
      },
      { name: "the presence of an XR namespace", step: { namespace: "" } },
      {
        name: "swapped namespace and kind values",
        step: { namespace: "XApp", kind: "team-a" },
      },
      {
        name: "the claim",
        step: { namespace: "", claimRef: { namespace: "team-a", kind: "App" } },
      },
    ])("changes with $name", async ({ step }) => {
      expect((await redirectCheckOf(step)).key).not.toBe(
        (await redirectCheckOf()).key,
      );
    });
  });
});
