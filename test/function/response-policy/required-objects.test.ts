/** A tenant's module runs only if it could require every required resource of its request. */
import { describe, expect, it } from "vitest";

import { claimedXr, clusterXr, namespacedXr, object } from "./pipeline.js";
import { NO_READS, rule, useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();

const read = (rest?: string) => rule("permit", "requireResource", rest);
const named = (kind: string, condition = "true") =>
  read(`resource == Kind::"core/${kind}") when { ${condition} }`);
const OWN = "context has namespace && context.namespace == principal.namespace";
const PROFILE = { profile: "restricted" };

const item = (kind: string, namespace?: string, metadata = {}) =>
  object("v1", kind, {
    name: "its-name",
    ...(namespace && { namespace }),
    ...metadata,
  });
const SECRET = item("Secret", "platform");
const FOREIGN = item("ConfigMap", "platform");
const SETTINGS = item("ConfigMap", "team-a");

/** Resolves to the refusal, or to whether the module's request had the object. */
async function outcome(
  items,
  { xr = namespacedXr, field = "requiredResources", ...options } = {},
) {
  const runs: Uint8Array[] = [];
  const message = await refusal(
    xr,
    {},
    {
      ...options,
      required: { [field]: { settings: { items } } },
      onRun: (bytes) => runs.push(bytes),
    },
  );
  expect(runs).toHaveLength(message === "" ? 1 : 0);
  if (message !== "") return message;
  return Buffer.from(runs[0]).includes("its-name") ? "seen" : "unseen";
}

describe("a required resource that no lifting permit covers", () => {
  it.each([
    { name: "without a permit", items: [SECRET] },
    { name: "in the tenant's namespace", items: [SETTINGS] },
    { name: "without a namespace", items: [item("Node")] },
    { name: "for a claim", items: [SECRET], xr: claimedXr },
    { name: "from an HTTP module", items: [SECRET], type: "HTTP" },
    { name: "in the old field", items: [SECRET], field: "extraResources" },
    { name: "of another kind", items: [SECRET], rules: named("ConfigMap") },
    {
      name: "in another namespace",
      items: [FOREIGN],
      rules: named("ConfigMap"),
    },
    {
      name: "after a permitted one",
      items: [SETTINGS, FOREIGN],
      rules: named("ConfigMap"),
    },
    {
      name: "after one with the permitted label",
      items: ["yes", "no"].map((shared) =>
        item("ConfigMap", "team-a", { labels: { shared } }),
      ),
      rules: named(
        "ConfigMap",
        'context has labels && context.labels has shared && context.labels.shared == "yes"',
      ),
    },
    {
      name: "with another name",
      items: [SETTINGS],
      rules: named("ConfigMap", 'context has name && context.name == "b"'),
    },
    { name: "with a permit for any kind", items: [SETTINGS], rules: read() },
    {
      name: "with a permit for its group",
      items: [SETTINGS],
      rules: read('resource in Group::"core")'),
    },
    {
      name: "that only the operator names",
      items: [SETTINGS],
      operator: named("ConfigMap"),
    },
    {
      name: "that the operator forbids",
      items: [SECRET],
      rules: `@unconfined ${read()}`,
      operator: 'forbid (principal, action, resource == Kind::"core/Secret");',
    },
    {
      name: "that the restricted profile shows",
      items: [FOREIGN],
      rules: named("ConfigMap"),
      input: PROFILE,
    },
  ])(
    "refuses the call before the run: $name",
    async ({ items, ...options }) => {
      const message = await outcome(items, options);

      expect(message).toMatch(/would receive .*rename the step.*permit/u);
      expect(message).not.toMatch(/its-name|platform/u);
    },
  );

  it("is refused without a kind", async () => {
    expect(await outcome([{ resource: { data: "a" } }])).toContain(
      "states no apiVersion or kind",
    );
  });

  it("gets the same refusal in any order of the requirements", async () => {
    const [a, b] = [{ items: [SECRET] }, { items: [SETTINGS] }];
    const refusalOf = (requiredResources) =>
      refusal(namespacedXr, {}, { required: { requiredResources } });

    expect(await refusalOf({ b, a })).toBe(await refusalOf({ a, b }));
  });
});

describe("the refusal's remedy", () => {
  it.each([
    { name: "the tenant's namespace", items: [SETTINGS] },
    { name: "a cluster-scoped object", items: [item("Node")] },
  ])("is a rule that works for $name", async ({ items }) => {
    const message = await outcome(items);
    const rules = message.slice(message.indexOf("permit (principal"));

    expect(message).toContain(NO_READS);
    expect(await outcome(items, { rules })).toBe("seen");
  });

  it.each(["", named("Secret"), named("Secret", OWN)])(
    "has no rule for another namespace, with the rules %j",
    async (rules) => {
      const message = await outcome([SECRET], { rules });

      expect(message).toContain("@unconfined");
      expect(message).not.toContain("permit (principal");
    },
  );

  it("names the operator policy if a rule in the step would not help", async () => {
    expect(await outcome([SETTINGS], { operator: named("Service") })).toMatch(
      /the operator policy .* permit it in that policy$/u,
    );
  });
});

describe("the module receives", () => {
  it.each([
    {
      name: "its own ConfigMap",
      items: [SETTINGS],
      rules: named("ConfigMap", OWN),
    },
    {
      name: "a cluster-scoped object",
      items: [item("Node")],
      rules: named("Node"),
    },
    {
      name: "anything with @unconfined",
      items: [SECRET],
      rules: `@unconfined ${read()}`,
    },
    {
      name: "what the operator unconfines",
      items: [SECRET],
      operator: `@unconfined ${read()}`,
    },
    {
      name: "anything for a cluster-scoped XR",
      items: [SECRET],
      xr: clusterXr,
    },
    { name: "anything from a Path", items: [SECRET], type: "Path" },
    {
      name: "anything if it is pinned",
      items: [SECRET],
      input: { module: { type: "Path", path: "greeter.wasm" } },
    },
  ])("$name", async ({ items, ...options }) => {
    expect(await outcome(items, options)).toBe("seen");
  });
});

it("the check of many objects yields the thread, also if its decisions are cached", async () => {
  const rules = named("ConfigMap", "context has name");
  const items = Array(1_000).fill(SETTINGS);
  await outcome([SETTINGS], { rules });
  let turns = 0;
  let timer = setImmediate(function count() {
    turns++;
    timer = setImmediate(count);
  });

  expect(await outcome(items, { rules })).toBe("seen");

  clearImmediate(timer);
  expect(turns).toBeGreaterThan(5);
});

describe("the module runs without the object", () => {
  it.each([
    { name: "if a selector matched nothing", items: [] },
    { name: "if the profile hides it", items: [FOREIGN], input: PROFILE },
    {
      name: "if the profile hides a Secret",
      items: [SECRET],
      input: PROFILE,
      rules: read(),
    },
  ])("$name", async ({ items, ...options }) => {
    expect(await outcome(items, options)).toBe("unseen");
  });
});
