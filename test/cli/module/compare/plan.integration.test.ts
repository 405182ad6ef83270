/** The effects that `module compare` derives from two responses, and `--allow-changes`. */
import { describe, expect, it } from "vitest";

import { composition, withBuckets, xr } from "../../../support/buckets.js";
import { cannedModule } from "../../../support/canned-module.js";
import { useInProcessWorkspace } from "../../../support/harness/in-process.js";

const { compare, record, run, write } = withBuckets(useInProcessWorkspace());

const SETTINGS = { apiVersion: "v1", kind: "ConfigMap", data: { a: "b" } };
const FAILURE = { results: [{ severity: 1, message: "no way" }] };
const EXTERNAL_NAME = "crossplane.io/external-name";

const database = (externalName = "", forProvider = {}, spec = {}) => ({
  apiVersion: "sql.example.org/v1",
  kind: "Database",
  metadata: {
    annotations: externalName ? { [EXTERNAL_NAME]: externalName } : {},
  },
  spec: { forProvider, ...spec },
});
const withMetadata = (resource, metadata) => ({ ...resource, metadata });
const INVALID = withMetadata(SETTINGS, { name: "owner-MARKETING" });

const object = (
  metadata,
  manifest = {},
  apiVersion = "kubernetes.m.crossplane.io/v1alpha1",
) => ({
  apiVersion,
  kind: "Object",
  spec: {
    forProvider: {
      manifest: {
        apiVersion: "apps/v1",
        kind: "Deployment",
        metadata,
        ...manifest,
      },
    },
  },
});
const WEB = { name: "web", namespace: "shop" };

const composing = (resources, fields = {}) => ({
  desired: {
    resources: Object.fromEntries(
      Object.entries(resources).map(([name, resource]) => [name, { resource }]),
    ),
  },
  ...fields,
});
const listOf = (items) => ({ apiVersion: "v1", kind: "List", items });

function stored([name, resource]) {
  const annotations = {
    ...resource.metadata?.annotations,
    "crossplane.io/composition-resource-name": name,
  };
  const metadata = {
    ...resource.metadata,
    name: `shop-${name}`,
    namespace: "a",
  };
  return { ...resource, metadata: { ...metadata, annotations } };
}

/** Writes both versions and one XR, and returns the arguments that compare them. */
async function release({
  old,
  next,
  observed = undefined,
  later = [],
  spec = {},
}) {
  const responseOf = (one) =>
    one.results || one.desired ? one : composing(one);
  write("old.wasm", await cannedModule(responseOf(old)));
  write("new.wasm", await cannedModule(responseOf(next)));
  write("xr.yaml", xr("a/shop", spec));
  const pipeline = composition({ a: {} });
  pipeline.spec.pipeline.push(...later);
  write("composition.yaml", pipeline);
  write("observed.yaml", listOf(Object.entries(observed ?? {}).map(stored)));
  const exported = observed ? "-o observed.yaml" : "";
  return `old.wasm new.wasm --xrs xr.yaml --composition composition.yaml ${exported}`;
}

const step = (name, input = undefined) => ({
  step: name,
  functionRef: { name },
  input,
});
const patching = (name) =>
  step("pt", {
    apiVersion: "pt.fn.crossplane.io/v1beta1",
    kind: "Resources",
    resources: [{ name }],
  });
const owning = (manager) => ({
  manager,
  apiVersion: "sql.example.org/v1",
  fieldsV1: {
    "f:metadata": { "f:annotations": { [`f:${EXTERNAL_NAME}`]: {} } },
  },
});
const NAMED_BY_PROVIDER = withMetadata(database(), {
  ...database("orders").metadata,
  managedFields: ["apiextensions.crossplane.io/composed/1", "provider"].map(
    owning,
  ),
});

describe("module compare --allow-changes", () => {
  it.each([
    {
      name: "an update",
      old: { db: database("orders") },
      next: { db: database("orders", { size: 2 }) },
      want: { code: 0, verdict: "changed", effects: ["update db"] },
    },
    {
      name: "an added resource",
      old: {},
      next: { owner: withMetadata(SETTINGS, { name: "owner-ops" }) },
      want: { code: 0, verdict: "changed", effects: ["create owner"] },
      prints:
        /added \(a\/owner-ops\)\nnote: a rollback deletes the added resources/u,
    },
    {
      name: "a field that is no longer set",
      old: { db: database("", { createDb: true, limit: 2 }) },
      next: { db: database() },
      want: { code: 0, verdict: "changed", effects: ["update db"] },
      prints: /→ \(none\)\nnote: a provider usually keeps [^\n]*\n0 of 1/u,
    },
    {
      name: "a deleted managed resource",
      old: { db: database() },
      next: {},
      observed: { db: database() },
      want: { code: 1, verdict: "changed", effects: ["delete db"] },
      prints:
        /removed \(a\/shop-db\): its external resource is deleted with it\n.*delete 1 \(1 Database\)/u,
    },
    {
      name: "a deleted resource with the policy Orphan",
      old: { db: database("", {}, { deletionPolicy: "Orphan" }) },
      next: {},
      want: { code: 1, verdict: "changed", effects: ["delete db"] },
      prints: /removed: its policy keeps the external resource/u,
    },
    {
      name: "another kind",
      old: { db: database() },
      next: { db: SETTINGS },
      want: {
        code: 1,
        verdict: "changed",
        effects: ["create db", "leave behind db"],
      },
    },
    {
      name: "another external name",
      old: { db: database("orders") },
      next: { db: database("prod_orders") },
      want: { code: 1, verdict: "changed", effects: ["leave behind db"] },
      prints:
        /left behind: its external name changes from "orders" to "prod_orders"/u,
    },
    {
      name: "an external name that replaces the provider's",
      old: { db: database() },
      next: { db: database("prod_orders") },
      observed: { db: database("orders") },
      want: { code: 1, verdict: "changed", effects: ["leave behind db"] },
    },
    {
      name: "an external name that equals the provider's",
      old: { db: database() },
      next: { db: database("orders") },
      observed: { db: database("orders") },
      want: { code: 0, verdict: "changed", effects: ["update db"] },
    },
    {
      name: "an external name that both versions leave to the provider",
      old: { db: database() },
      next: { db: database("", { size: 2 }) },
      observed: { db: database("orders") },
      want: { code: 0, verdict: "changed", effects: ["update db"] },
    },
    {
      name: "an external name that is no longer set",
      old: { db: database("orders") },
      next: { db: database() },
      observed: { db: database("orders") },
      want: { code: 1, verdict: "changed", effects: ["leave behind db"] },
    },
    {
      name: "an external name that is no longer copied from the provider",
      old: { db: database("orders") },
      next: { db: database() },
      observed: { db: NAMED_BY_PROVIDER },
      want: { code: 0, verdict: "changed", effects: ["update db"] },
    },
    ...Object.entries({
      "another name": [object({ ...WEB, name: "www" }), "leave behind"],
      "another namespace": [
        object({ ...WEB, namespace: "blog" }),
        "leave behind",
      ],
      "another kind": [object(WEB, { kind: "StatefulSet" }), "leave behind"],
      "another group": [
        object(WEB, { apiVersion: "example.org/v1" }),
        "leave behind",
      ],
      "no name": [object({ namespace: "shop" }), "leave behind"],
      "another version": [object(WEB, { apiVersion: "apps/v2" }), "update"],
      "a new label": [object({ ...WEB, labels: { a: "b" } }), "update"],
    }).map(([name, [web, action]]) => ({
      name: `a manifest with ${name} in a provider-kubernetes Object`,
      old: { web: object(WEB) },
      next: { web },
      observed: { web: object(WEB) },
      want: {
        code: action === "update" ? 0 : 1,
        verdict: "changed",
        effects: [`${action} web`],
      },
    })),
    {
      name: "a manifest that gets the name of its Object",
      old: { web: object({}) },
      next: { web: object({ name: "shop-web" }) },
      observed: { web: object({}) },
      want: { code: 0, verdict: "changed", effects: ["update web"] },
    },
    {
      name: "a namespace in a cluster-scoped manifest",
      old: {
        web: object({ name: "a" }, { apiVersion: "v1", kind: "Namespace" }),
      },
      next: {
        web: object(
          { name: "a", namespace: "a" },
          { apiVersion: "v1", kind: "Namespace" },
        ),
      },
      want: { code: 0, verdict: "changed", effects: ["update web"] },
    },
    {
      name: "a manifest in another provider's Object",
      old: { web: object(WEB, {}, "example.org/v1") },
      next: { web: object({ name: "www" }, {}, "example.org/v1") },
      want: { code: 0, verdict: "changed", effects: ["update web"] },
    },
    {
      name: "an invalid name, which stops the reconcile before a deletion",
      old: { db: database() },
      next: { owner: INVALID },
      want: { code: 1, verdict: "fails", effects: [] },
      prints:
        /fails: the composed resource "owner" is named "owner-MARKETING"/u,
    },
    {
      name: "a label of 64 characters, which does not stop a deletion",
      old: { db: database(), owner: SETTINGS },
      next: {
        owner: withMetadata(SETTINGS, { labels: { a: "x".repeat(64) } }),
      },
      want: {
        code: 1,
        verdict: "fails",
        effects: ["update owner", "delete db"],
      },
    },
    ...Object.entries({
      "a resource without a kind": { apiVersion: "v1" },
      "a cluster-scoped kind in a namespaced XR": {
        apiVersion: "v1",
        kind: "Namespace",
      },
      "a number that JSON cannot hold": database("", { size: NaN }),
      "a number in a ConfigMap": { ...SETTINGS, data: { a: 1 } },
    }).map(([name, owner]) => ({
      name,
      old: {},
      next: { owner },
      want: { code: 1, verdict: "fails" },
    })),
    {
      name: "another type for an existing Secret",
      old: { login: { apiVersion: "v1", kind: "Secret" } },
      next: {
        login: { apiVersion: "v1", kind: "Secret", type: "example.org/a" },
      },
      observed: { login: { apiVersion: "v1", kind: "Secret", type: "Opaque" } },
      want: { code: 1, verdict: "fails" },
      prints: /type: the field is immutable/u,
    },
    {
      name: "an invalid name for an existing resource, which keeps its own",
      old: { owner: SETTINGS },
      next: { owner: { ...INVALID, data: {} } },
      observed: { owner: SETTINGS },
      want: { code: 0, verdict: "changed", effects: ["update owner"] },
    },
    {
      name: "equal invalid responses",
      old: { owner: INVALID },
      next: { owner: INVALID },
      want: { code: 0, verdict: "same", effects: [] },
    },
    {
      name: "a change beside a resource that was invalid before",
      old: { owner: INVALID, db: database() },
      next: { owner: INVALID, db: database("", { size: 2 }) },
      want: { code: 0, verdict: "changed", effects: ["update db"] },
    },
    ...[step("function-go-templating"), patching("owner")].map((later) => ({
      name: `an invalid name before the step ${later.step}`,
      old: {},
      next: { owner: INVALID },
      later: [later],
      want: { code: 0, verdict: "changed" },
      prints: /unless a later step completes the response.*owner-MARKETING/u,
    })),
    ...[step("function-auto-ready"), patching("other")].map((later) => ({
      name: `an invalid name that the step ${later.step} cannot repair`,
      old: {},
      next: { owner: INVALID },
      later: [later],
      want: { code: 1, verdict: "fails" },
    })),
    {
      name: "an invalid label before a step that may change it",
      old: {},
      next: { owner: withMetadata(SETTINGS, { labels: { a: "1.0+build" } }) },
      later: [patching("owner")],
      want: { code: 2, verdict: "unknown" },
    },
    {
      name: "a Secret's type that is no longer set",
      old: {
        login: { apiVersion: "v1", kind: "Secret", type: "example.org/a" },
      },
      next: { login: { apiVersion: "v1", kind: "Secret" } },
      observed: {
        login: {
          apiVersion: "v1",
          kind: "Secret",
          type: "example.org/a",
          metadata: {
            managedFields: [
              {
                manager: "apiextensions.crossplane.io/composed/1",
                apiVersion: "v1",
                fieldsV1: { "f:type": {} },
              },
            ],
          },
        },
      },
      want: { code: 1, verdict: "fails" },
    },
    {
      name: "a fatal result",
      old: {},
      next: FAILURE,
      want: { code: 1, verdict: "fails", effects: [] },
    },
    {
      name: "a recovery that omits an existing resource",
      old: FAILURE,
      next: { owner: SETTINGS },
      observed: { db: database() },
      want: {
        code: 1,
        verdict: "recovers",
        effects: ["create owner", "delete db"],
      },
    },
    {
      name: "a recovery that omits what a later step may compose",
      old: FAILURE,
      next: { owner: SETTINGS },
      observed: { db: database() },
      later: [step("function-go-templating")],
      want: { code: 2, verdict: "unknown", effects: ["create owner"] },
    },
    {
      name: "an update in an incomplete export",
      old: { db: database() },
      next: { db: database("", { size: 2 }) },
      observed: { db: database() },
      spec: {
        crossplane: {
          resourceRefs: [{ apiVersion: "v1", kind: "Secret", name: "a" }],
        },
      },
      want: { code: 2, verdict: "unknown", effects: ["update db"] },
    },
    {
      name: "a new requirement that the files cannot meet",
      old: { db: database() },
      next: composing(
        {},
        {
          requirements: {
            resources: {
              a: {
                apiVersion: "v1",
                kind: "Node",
                match: { case: "matchName", value: "a" },
              },
            },
          },
        },
      ),
      want: { code: 2, verdict: "unknown", effects: [] },
    },
  ])("evaluates $name", async ({ want, prints = /./u, ...versions }) => {
    const args = await release(versions);

    const json = await compare(`${args} --allow-changes --output json`);
    const plain = await compare(args);

    const [{ effects, verdict }] = JSON.parse(json.stdout).requests;
    expect(
      {
        code: json.code,
        verdict,
        effects: effects.map(({ action, name }) => `${action} ${name}`),
      },
      plain.stdout,
    ).toMatchObject(want);
    expect(plain.code).toBe(want.verdict === "same" ? 0 : 1);
    expect(plain.stdout).toMatch(prints);
    expect(json.stderr.includes("median time")).toBe(want.verdict === "same");
  });

  it("counts a deletion once with --include-creation", async () => {
    const args = await release({ old: { db: database() }, next: {} });

    const { lines } = await compare(`${args} --include-creation`);

    expect(lines.at(-1)).toBe(
      "0 of 2 the same, 2 changed. Resources: delete 1 (1 Database)",
    );
  });

  it("is inconclusive for a rejected response in a recording, whose later steps are unknown", async () => {
    await release({ old: {}, next: { owner: INVALID } });
    record("one.json", {});

    const ended = await compare(
      "old.wasm new.wasm --requests one.json --allow-changes",
    );

    expect(ended).toMatchObject({
      code: 2,
      stdout: expect.stringContaining("owner-MARKETING"),
    });
  });
});

describe("module compare", () => {
  const renaming = (type) => {
    const data = {
      database: btoa("team_a_shop"),
      password: btoa("hunter2-hunter2"),
    };
    const login = { apiVersion: "v1", kind: "Secret", type, data };
    const old = { db: database("team_a_shop"), login };
    const leak = withMetadata(SETTINGS, { name: "hunter2-hunter2" });
    const next = { db: database("prod_team_a_shop"), login, leak };
    return release({ old, next, observed: old });
  };

  it.each(["connection.crossplane.io/v1alpha1", "Opaque"])(
    "redacts effects, but not a database's name in a Secret of type %s",
    async (type) => {
      const args = await renaming(type);

      for (const format of ["text", "markdown", "json"]) {
        const { stdout } = await compare(`${args} --output ${format}`);
        expect(stdout).toContain("team_a_shop");
        expect(stdout).not.toContain("hunter2");
      }
    },
  );

  it("shows a deletion in one of 300 XRs before the label that all of them get", async () => {
    const version = (label, more = {}) =>
      composing({
        db: withMetadata(database(), { labels: { version: label } }),
        ...more,
      });
    const args = await release({ old: {}, next: version("2") });
    const archive = version("1", { archive: database() });
    write(
      "old.wasm",
      await cannedModule(version("1"), { when: "shop-287", then: archive }),
    );
    write(
      "xr.yaml",
      listOf(Array.from({ length: 300 }, (_, at) => xr(`a/shop-${at}`))),
    );

    const { code, lines } = await compare(args);

    expect(code).toBe(1);
    expect(lines).toEqual([
      expect.stringMatching(
        /^archive \(Database\): removed: .* in XBucket\/a\/shop-287$/u,
      ),
      expect.stringMatching(
        /^metadata.labels.version: "1" → "2" .*in db \(Database\) of all 300 XRs$/u,
      ),
      "0 of 300 the same, 300 changed. Resources: update 300, delete 1 (1 Database)",
    ]);
  });

  it.each(["--output text", "--output markdown", "--only XBucket/a/shop"])(
    "says once with %s that a nested XR's pipeline was not run",
    async (flags) => {
      const cache = (persistence, crossplane = {}) => ({
        apiVersion: "example.org/v1",
        kind: "Cache",
        spec: { persistence, ...crossplane },
      });
      const existing = cache(true, { crossplane: { resourceRefs: [] } });
      const args = await release({
        old: { a: cache(true), b: cache(true) },
        next: { a: cache(false), b: cache(false) },
        observed: { a: existing, b: existing },
      });

      const { stdout } = await compare(`${args} ${flags}`);

      expect(stdout.match(/nested XR.*Cache/gu)).toHaveLength(1);
    },
  );

  it.each([
    ["is renamed", { type: "Healthy", status: 2 }, 1],
    ["gets another status", { type: "Available", status: 3 }, 0],
  ])(
    "says once that XRs keep a condition, only if it is gone: one that %s",
    async (_name, condition, count) => {
      const args = await release({
        old: composing({}, { conditions: [{ type: "Available", status: 2 }] }),
        next: composing({}, { conditions: [condition] }),
      });
      write("xr.yaml", listOf([xr("a/shop"), xr("a/blog")]));

      const { stdout } = await compare(args);

      expect(stdout.match(/keep a condition.*Available/gu) ?? []).toHaveLength(
        count,
      );
    },
  );
});

describe("render and module run", () => {
  it.each([
    ["another external name", database("prod_orders"), true],
    ["the same external name", database("orders"), false],
    ["an external name that is left to the provider", database(), false],
  ])("plan %s", async (_name, db, isLeftBehind) => {
    await release({
      old: { db },
      next: {},
      observed: { db: database("orders") },
    });
    const flags = "-o observed.yaml --fail-on-delete --fail-on-warning";

    for (const command of [
      "render xr.yaml composition.yaml --module-dir .",
      "module run old.wasm --xr xr.yaml",
    ]) {
      const { code, stderr } = await run(`${command} ${flags}`);

      expect(code).toBe(isLeftBehind ? 1 : 0);
      expect(stderr).toContain(
        `plan: ${isLeftBehind ? "leave behind" : "keep"} "db"`,
      );
      expect(/external name .*\[resource-left-behind\]/u.test(stderr)).toBe(
        isLeftBehind,
      );
    }
  });

  it("plans a renamed manifest as left behind", async () => {
    await release({
      old: { web: object({ ...WEB, name: "www" }) },
      next: {},
      observed: { web: object(WEB) },
    });

    const { stderr } = await run(
      "render xr.yaml composition.yaml --module-dir . -o observed.yaml",
    );

    expect(stderr).toContain(
      'plan: leave behind "web" (Object a/shop-web): its manifest changes from "Deployment.apps shop/web" to "Deployment.apps shop/www"',
    );
  });
});
