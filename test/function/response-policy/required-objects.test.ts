/** A tenant's module runs only if it could require every required resource of its request. */
import { describe, expect, it } from "vitest";

import { openScope } from "../fixtures.js";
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
    { name: "for a cluster-scoped XR", items: [SECRET], xr: clusterXr },
    {
      name: "of another kind than the permitted one before it",
      items: [SETTINGS, item("Secret", "team-a")],
      rules: named("ConfigMap"),
    },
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
      name: "under the restricted profile",
      items: [FOREIGN],
      rules: named("ConfigMap"),
      input: PROFILE,
    },
  ])(
    "refuses the call before the run: $name",
    async ({ items, ...options }) => {
      const message = await outcome(items, options);

      expect(message).toMatch(/would receive .*rename the step.*permit/u);
      expect(message).not.toMatch(/its-name|(?<!the )platform/u);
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

it("the module runs if a selector matched nothing", async () => {
  expect(await outcome([])).toBe("unseen");
});

describe("the restricted profile", () => {
  const PINNED = { ...PROFILE, module: { type: "Path", path: "greeter.wasm" } };
  const EXCLUDES_PRIVATE = named(
    "ConfigMap",
    "context has labels && context.labels has app && !(context.labels has private)",
  );
  const withLabels = (labels) => item("ConfigMap", "team-a", { labels });

  describe.each([
    { name: "a tenant's step", input: PROFILE },
    { name: "a pinned step", input: PINNED },
  ])("of $name", ({ input }) => {
    it.each([
      { name: "no permit", items: [SETTINGS], rules: "" },
      {
        name: "a shared namespace",
        items: [FOREIGN],
        rules: named("ConfigMap", OWN),
      },
      {
        name: "a permitted Secret",
        items: [item("Secret", "team-a")],
        rules: named("Secret"),
      },
      {
        name: "a Secret in lower case",
        items: [item("secret", "team-a")],
        rules: `@unconfined ${read()}`,
      },
      {
        name: "an excluded label",
        items: [withLabels({ app: "a", private: "yes" })],
        rules: EXCLUDES_PRIVATE,
      },
      {
        name: "the second of two objects",
        items: [SETTINGS, FOREIGN],
        rules: named("ConfigMap", OWN),
      },
    ])(
      "refuses the call, and omits no object: $name",
      async ({ items, rules }) => {
        const message = await outcome(items, { input, rules });

        expect(message).toMatch(/would receive .*rename the step/u);
        expect(message).not.toContain("its-name");
      },
    );

    it("delivers a permitted object", async () => {
      const rules = EXCLUDES_PRIVATE;

      expect(await outcome([withLabels({ app: "a" })], { input, rules })).toBe(
        "seen",
      );
    });
  });

  it("is what refuses the excluded label, because a step without it receives that object", async () => {
    const items = [withLabels({ app: "a", private: "yes" })];

    expect(await outcome(items, { rules: EXCLUDES_PRIVATE })).toBe("seen");
  });

  it("advises a credential in place of a Secret", async () => {
    expect(await outcome([SECRET], { input: PROFILE })).toMatch(
      /step credential$/u,
    );
  });
});

describe("the search for a permitted selector", () => {
  const zone = object("example.org/v1", "Zone", { name: "its-name" });
  const teams = Array.from({ length: 50 }, (_, at) =>
    named(
      "ConfigMap",
      `context has namespace && context.namespace == "shared-${at}"`,
    ),
  ).join("");
  const zones = (condition: string) =>
    read(`resource == Kind::"example.org/Zone") when { ${condition} }`);

  it("does not try the policy's namespaces if the tenant's is enough", async () => {
    const namespaces = new Set();
    const onDecision = ({ namespace }) => namespaces.add(namespace ?? null);

    expect(
      await outcome([zone], {
        rules: teams + zones("context has name"),
        onDecision,
      }),
    ).toBe("seen");

    expect(namespaces).toEqual(new Set(["team-a", null]));
  });

  it("still finds a selector that needs one of them", async () => {
    const rules = `${teams} @unconfined ${zones('context has namespace && context.namespace == "shared-49"')}`;

    expect(await outcome([zone], { rules })).toBe("seen");
  });

  it("ends with its call, also if every decision is cached", async () => {
    const rules = named("ConfigMap", "context has name");
    await outcome([SETTINGS], { rules });
    const scope = openScope();
    let decisions = 0;
    function onDecision() {
      if (++decisions === 100) scope.cancel();
    }

    await outcome(Array(1_000).fill(SETTINGS), {
      rules,
      scope,
      onDecision,
    }).catch(() => "cancelled");

    expect(decisions).toBeLessThan(110);
    expect(decisions).toBeGreaterThanOrEqual(100);
  });
});
