/** The operator policy's `forbid` rules for a pull. */
import { afterAll, describe, expect, it } from "vitest";

import { compositeFromJson } from "../../src/admission/index.js";
import {
  greeterInput,
  recordingLogger,
  testAdmission,
} from "../function/fixtures.js";
import { createTestPolicyEngine } from "../support/policy-engine.js";
import { sourceParsers } from "../support/source-parsers.js";

const engine = createTestPolicyEngine();
afterAll(() => engine.close());

const { logger } = recordingLogger();
const digest = `sha256:${"a".repeat(64)}`;
const oci = (location: string) => ({
  type: "OCI",
  oci: { ref: `${location}@${digest}` },
});
const http = (url: string, rest = {}) => ({
  type: "HTTP",
  http: { url, digest, ...rest },
});
const pull = (effect: string, rest: string) =>
  `${effect} (principal, action == Action::"pullModule", ${rest};`;
const spend = (effect: string, rest: string) =>
  `${effect} (principal, action == Action::"spendCredential", ${rest};`;
const forbid = (prefix: string) =>
  pull("forbid", `resource in Repository::"${prefix}")`);
const REFUSED = { code: "pull-refused" };

async function admissionUnder(text: string) {
  const compiled = await engine.compile(text, "operator");
  if (compiled.kind === "error") throw new Error(compiled.message);
  return testAdmission({ engine, operatorPolicy: () => compiled.policy });
}

async function choose(
  policy: string,
  module,
  { namespace = "a", spec = {} } = {},
) {
  const admission = await admissionUnder(policy);
  const compositionPolicy =
    pull("permit", "resource)") + spend("permit", "resource)");
  return await admission.chooseSource(
    admission.readInput({ ...greeterInput, module, compositionPolicy }),
    compositeFromJson({ kind: "App", metadata: { namespace }, spec }),
    logger,
  );
}

describe("the operator's forbid for a location", () => {
  it.each([
    forbid("ghcr.io/bad"),
    'forbid (principal, action, resource in Repository::"ghcr.io/bad");',
    pull(
      "forbid",
      'resource) unless { resource in Repository::"ghcr.io/good" }',
    ),
    forbid("ghcr.io/bad") + pull("permit", "resource)"),
  ])("refuses only that location under %s", async (policy) => {
    await expect(choose(policy, oci("ghcr.io/bad/a"))).rejects.toMatchObject({
      ...REFUSED,
      message:
        'cannot resolve module: the operator policy (--sandbox-policy-file) forbids "ghcr.io/bad/a" (pullModule): use a module from another location, or have the operator change the forbid rule',
    });
    await expect(choose(policy, oci("ghcr.io/good/a"))).resolves.toMatchObject({
      kind: "module",
    });
  });

  it.each([
    {
      name: "a module that the XR chooses",
      module: { type: "OCI", from: "spec.module" },
      spec: { module: oci("ghcr.io/bad/a").oci },
    },
    { name: "a URL", module: http("https://bad.example.com/a.wasm") },
    {
      name: "a manifestURL",
      module: http("https://good.example.com/a.wasm", {
        manifestURL: "https://bad.example.com/wasmfn.yaml",
        manifestDigest: digest,
      }),
    },
  ])("refuses $name", async ({ module, spec }) => {
    const policy = forbid("ghcr.io/bad") + forbid("https://bad.example.com");

    await expect(choose(policy, module, { spec })).rejects.toMatchObject(
      REFUSED,
    );
  });

  it("reads the principal", async () => {
    const policy = pull(
      "forbid",
      'resource) when { principal.namespace == "a" }',
    );
    const module = oci("ghcr.io/good/a");

    await expect(choose(policy, module)).rejects.toMatchObject(REFUSED);
    await expect(
      choose(policy, module, { namespace: "b" }),
    ).resolves.toMatchObject({ kind: "module" });
  });

  it("leaves a rule about the XR to the calls that use a preloaded module", async () => {
    const admission = await admissionUnder(
      pull("forbid", 'resource) unless { principal.namespace == "a" }'),
    );
    const { source } = admission.readModuleOnly({
      module: oci("ghcr.io/good/a"),
    });

    await expect(admission.admitPreload(source, logger)).resolves.toMatchObject(
      {
        redirectPolicy: null,
      },
    );
  });

  it("refuses a preload", async () => {
    const admission = await admissionUnder(forbid("ghcr.io/bad"));
    const { source } = admission.readModuleOnly({
      module: oci("ghcr.io/bad/a"),
    });

    await expect(admission.admitPreload(source, logger)).rejects.toMatchObject(
      REFUSED,
    );
  });

  it.each([
    {
      name: "a Path module",
      policy: pull("forbid", "resource)"),
      module: greeterInput.module,
    },
    {
      name: "a module, if it is about a capability",
      policy:
        'forbid (principal, action, resource) when { principal.namespace == "a" };' +
        'permit (principal, action == Action::"usePrivateTmp", resource);',
      module: oci("ghcr.io/good/a"),
    },
  ])("does not refuse $name", async ({ policy, module }) => {
    expect(await choose(policy, module)).toMatchObject({ kind: "module" });
  });
});

it("the forbid that replaces the operator's permits allows only their sources", async () => {
  const permits =
    pull("permit", 'resource in Repository::"ghcr.io/good")') +
    pull(
      "permit",
      'resource) when { resource in Repository::"ghcr.io/own" && principal.namespace == "a" }',
    );
  const { message } = await engine.compile(permits, "operator");
  const remedy = message.slice(message.indexOf("forbid ("));

  for (const location of ["ghcr.io/good/a", "ghcr.io/own/a"])
    expect(await choose(remedy, oci(location))).toMatchObject({
      kind: "module",
    });
  for (const location of ["ghcr.io/bad/a", "ghcr.io/own/a"])
    await expect(
      choose(remedy, oci(location), { namespace: "b" }),
    ).rejects.toMatchObject(REFUSED);
});

describe.each([
  spend("forbid", 'resource == Credential::"registry")'),
  spend("forbid", 'resource) when { principal.namespace == "a" }'),
  spend(
    "forbid",
    'resource) when { context.repository in Repository::"ghcr.io/good" }',
  ),
  'forbid (principal, action, resource == Credential::"registry");',
])("the operator's %s", (policy) => {
  const chosen = { type: "OCI", from: "spec.module" };
  const withCredential = (location: string, credentials: string) => ({
    ...oci(location).oci,
    credentials,
  });
  const source = withCredential("ghcr.io/good/a", "registry");

  it("refuses the pull credential that an XR names", async () => {
    await expect(
      choose(policy, chosen, { spec: { module: source } }),
    ).rejects.toMatchObject({
      code: "spend-refused",
      message: expect.stringContaining(
        'forbids pulling "ghcr.io/good/a" with credentials "registry"',
      ),
    });
  });

  it("leaves other pulls, a pinned step's credential, and pulls that it exempts", async () => {
    const other = {
      namespace: "b",
      spec: { module: withCredential("ghcr.io/other/a", "other") },
    };
    const exempting = policy.replace(
      /;$/u,
      " unless { context has repository };",
    );

    for (const pulled of [
      choose(policy, chosen, other),
      choose(policy, chosen, { spec: { module: oci("ghcr.io/good/a").oci } }),
      choose(policy, { type: "OCI", oci: source }),
      ...(policy.includes("context.")
        ? []
        : [choose(exempting, chosen, { spec: { module: source } })]),
    ])
      expect(await pulled).toMatchObject({ kind: "module" });
  });
});

describe.each([
  { name: "a pinned URL", module: http("https://good.example.com/a.wasm") },
  { name: "a chosen URL", module: { type: "HTTP", from: "spec.module" } },
])("a redirect of $name", ({ module }) => {
  const spec = { module: http("https://good.example.com/a.wasm").http };
  const checkUnder = async (prefix: string) =>
    (await choose(forbid(prefix), module, { spec })).redirectPolicy;
  const url = (text: string) => sourceParsers.parseHttpUrl(text).value;

  it("is refused only if the operator forbids its target", async () => {
    const check = await checkUnder("https://bad.example.com");

    await check.admit(url("https://cdn.example.com/a"));
    await expect(
      check.admit(url("https://bad.example.com/a?sig=hunter2")),
    ).rejects.toMatchObject({
      ...REFUSED,
      detail: 'redirected to "https://bad.example.com/a"',
    });
  });

  it("shares no download with another operator policy", async () => {
    const before = await checkUnder("https://bad.example.com");
    const after = await checkUnder("https://cdn.example.com");

    expect(after.key).not.toBe(before.key);
  });
});

it("a forbid for a registry leaves the redirects of a pinned URL unchecked", async () => {
  const module = http("https://good.example.com/a.wasm");

  expect(
    (await choose(forbid("ghcr.io/bad"), module)).redirectPolicy,
  ).toBeNull();
});
