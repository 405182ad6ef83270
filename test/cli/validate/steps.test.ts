/** What `validate` reports about the fields beside a step's Input. */
import { describe, expect, it } from "vitest";

import { composition, xr } from "../../support/buckets.js";
import { inProcessProject } from "../../support/harness/in-process.js";

const ref = `registry.example.org/hooks/a@sha256:${"a".repeat(64)}`;
const read = (resource: string, condition = "true") =>
  `permit (principal, action == Action::"requireResource", resource ${resource}) when { ${condition} };`;
const CONFIG_MAPS = '== Kind::"core/ConfigMap"';
const OWN = { name: "settings", namespace: "team-a" };
const FOREIGN = { name: "settings", namespace: "platform" };
const PROFILE = { profile: "restricted" };

/** Resolves to the refusal's code, and to the warnings about the step's own fields. */
async function validate({
  rules = "",
  input = {},
  step,
  of = xr("team-a/logs", { hook: { ref } }),
  exit = 0,
}) {
  const hook = {
    module: { type: "OCI", from: "spec.hook" },
    compositionPolicy: `permit (principal, action == Action::"pullModule", resource); ${rules}`,
    ...input,
  };
  const { run } = inProcessProject({
    "composition.yaml": composition({ hook }, step),
    "xr.yaml": of ?? {},
  });
  const flags = of === null ? "" : " --xr xr.yaml";
  const { code, message, warnings } = JSON.parse(
    await run(`validate composition.yaml --output json${flags}`, exit),
  );
  const codes = ["requirement-refused", "function-package"];
  return {
    code,
    message,
    warnings: warnings.filter((one) => codes.includes(one.code)),
  };
}

const requiring = (selector: object) => ({
  requirements: {
    requiredResources: [
      {
        requirementName: "a",
        apiVersion: "v1",
        kind: "ConfigMap",
        ...selector,
      },
    ],
  },
});

describe("validate: a tenant step's requirement", () => {
  it.each([
    { name: "without a permit", selector: OWN },
    {
      name: "that a rule for another name misses",
      selector: OWN,
      rules: read(CONFIG_MAPS, 'context has name && context.name == "a"'),
    },
    { name: "by labels", selector: { matchLabels: { a: "b" } } },
    {
      name: "with a group's permit",
      selector: OWN,
      rules: read('in Group::"core"'),
    },
    {
      name: "in another namespace",
      selector: FOREIGN,
      rules: read(CONFIG_MAPS),
    },
    {
      name: "for a list in another namespace",
      selector: { namespace: FOREIGN.namespace, matchLabels: { a: "b" } },
      rules: read(CONFIG_MAPS),
    },
    {
      name: "whose name has another namespace before a slash",
      selector: { name: `${FOREIGN.namespace}/a` },
      rules: read(CONFIG_MAPS),
    },
    {
      name: "under the profile, with a permit for any kind",
      selector: OWN,
      rules: read(""),
      input: PROFILE,
    },
    {
      name: "under the profile, without a permit",
      selector: OWN,
      input: PROFILE,
    },
    {
      name: "for Secrets, which the profile refuses",
      selector: { kind: "Secret", namespace: OWN.namespace, matchLabels: {} },
      rules: `@unconfined ${read("")}`,
      input: PROFILE,
    },
    {
      name: "of a pinned step with the profile, and no policy",
      selector: OWN,
      input: {
        ...PROFILE,
        module: { type: "OCI", oci: { ref } },
        compositionPolicy: undefined,
      },
    },
  ])(
    "$name is refused for an XR, and gets a warning without one",
    async ({ selector, ...given }) => {
      const step = requiring(selector);

      expect(await validate({ ...given, step, exit: 1 })).toMatchObject({
        code: "require-refused",
        message: expect.stringContaining('(requirement "a")'),
      });
      expect(
        (await validate({ ...given, step, of: null })).warnings,
      ).toMatchObject([{ code: "requirement-refused" }]);
    },
  );

  it.each([
    {
      name: "kind's scope",
      selector: { apiVersion: "example.org/v1", kind: "Zone" },
      rules: read('== Kind::"example.org/Zone"'),
    },
    {
      name: "object's labels",
      selector: OWN,
      rules: read(
        CONFIG_MAPS,
        "context has labels && context.labels has shared",
      ),
    },
  ])(
    "gets a warning if the verdict depends on the $name",
    async ({ rules, selector }) => {
      const { warnings } = await validate({ rules, step: requiring(selector) });

      expect(warnings).toMatchObject([{ code: "requirement-refused" }]);
    },
  );

  it.each([
    { name: "with a named kind", selector: OWN, rules: read(CONFIG_MAPS) },
    {
      name: "with @unconfined",
      selector: FOREIGN,
      rules: `@unconfined ${read("")}`,
    },
    {
      name: "for a list of a cluster-scoped kind",
      selector: { kind: "Namespace", matchLabels: { a: "b" } },
      rules: read('== Kind::"core/Namespace"'),
    },
    {
      name: "that the profile permits",
      selector: OWN,
      rules: read(CONFIG_MAPS),
      input: PROFILE,
    },
    {
      name: "of a pinned step",
      selector: FOREIGN,
      input: { module: { type: "OCI", oci: { ref } } },
    },
  ])("$name is admitted", async ({ selector, ...given }) => {
    expect(
      await validate({ ...given, step: requiring(selector) }),
    ).toMatchObject({
      code: null,
      warnings: [],
    });
  });

  it("is refused for a cluster-scoped XR, with the way to trust it", async () => {
    const { message } = await validate({
      step: requiring(FOREIGN),
      of: xr("/logs", { hook: { ref } }),
      exit: 1,
    });

    expect(message).toContain('"Cluster-scoped XRs without a claim"');
  });

  it("is admitted with the rule that its refusal prints", async () => {
    const step = requiring(OWN);
    const { message } = await validate({ step, exit: 1 });
    const rules = message.slice(message.indexOf("permit (principal"));

    expect(await validate({ rules, step })).toMatchObject({ warnings: [] });
  });
});

describe("validate: a step's function", () => {
  it("gets a warning with both remedies if it is a package", async () => {
    const step = { functionRef: undefined, function: ref };

    expect((await validate({ step })).warnings).toMatchObject([
      {
        code: "function-package",
        message: expect.stringMatching(/use functionRef, or an ImageConfig/u),
      },
    ]);
  });

  it("gets none if it is a functionRef", async () => {
    expect((await validate({ step: {} })).warnings).toEqual([]);
  });
});
