/** The expected verdicts are those of kube-apiserver 1.34 for equivalent schemas and applies. */
import { describe, expect, it } from "vitest";

import {
  desiring,
  observedAs,
  run,
  runWith,
  serve,
  useRig,
  warningsIn,
  writeList,
} from "../../render/fixtures.js";

const TYPE = { apiVersion: "example.net/v1", kind: "Widget" };
const STRING = { type: "string" };
const SHORT = { ...STRING, maxLength: 2 };
const OPEN = { "x-kubernetes-preserve-unknown-fields": true };
const MAP = { type: "object", additionalProperties: STRING };
const UNTYPED_MAP = { type: "object", additionalProperties: true };
const object = (properties, fields = {}) => ({
  type: "object",
  properties,
  ...fields,
});
const listOf = (items, fields = {}) => ({ type: "array", items, ...fields });
const MAP_LIST = listOf(object({ key: STRING, value: SHORT, note: STRING }), {
  "x-kubernetes-list-type": "map",
  "x-kubernetes-list-map-keys": ["key"],
});

/** The FieldsV1 set of a manager that has written a value. */
function fieldsOf(value) {
  if (typeof value !== "object" || Array.isArray(value)) return {};
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [`f:${name}`, fieldsOf(one)]),
  );
}

function merge(a, b) {
  if (typeof a !== "object" || typeof b !== "object") return b ?? a;
  const names = Object.keys({ ...a, ...b });
  return Object.fromEntries(names.map((one) => [one, merge(a[one], b[one])]));
}

/** The export of an object that Crossplane has applied, and another controller has then updated. */
function stored(type, own, other, hasManagedFields = true) {
  const entry = (manager, fields) => ({
    manager,
    apiVersion: type.apiVersion,
    fieldsV1: fieldsOf(fields),
  });
  const managedFields = [
    entry("apiextensions.crossplane.io/composed/0a1b", own),
    entry("provider", other ?? {}),
  ];
  return observedAs(
    "a",
    { ...type, ...merge(own, other) },
    { uid: "1", ...(hasManagedFields && { managedFields }) },
  );
}

async function stderrOf(resource, objects, schema?) {
  await serve(() => desiring({ a: resource }));
  const flags = ["-o", await writeList("observed.yaml", ...objects)];
  const versions = [
    { name: "v1", schema: { openAPIV3Schema: object({ field: schema }) } },
  ];
  const crd = {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    spec: { group: "example.net", names: { kind: TYPE.kind }, versions },
  };
  if (schema) flags.push("--crds", await writeList("crds.yaml", crd));
  const { code, stderr } = await run(...flags);
  expect(code, stderr).toBe(0);
  return stderr.replace(/^.*\[file-empty\]\n/mu, "");
}

function verdictOf(stderr) {
  if (stderr.includes("the API server rejects")) return "rejected";
  if (stderr.includes("[field-pruned]")) return "pruned";
  if (warningsIn(stderr).length > 0) return stderr;
  return stderr.includes("render: unchecked: ") ? "unchecked" : "accepted";
}

describe("cli/render predicts the API server's verdict", () => {
  useRig();

  const required = object({ a: STRING, b: STRING }, { required: ["a"] });
  // Columns: schema, Crossplane's last value, another controller's, the desired value, the verdict.
  const UPDATES = {
    "an empty map that had only Crossplane's keys": [
      MAP,
      { a: "b" },
      undefined,
      {},
      "rejected",
    ],
    "an empty map beside a provider's keys": [
      MAP,
      {},
      { p: "b" },
      {},
      "accepted",
    ],
    "an empty map that had keys of both": [
      MAP,
      { a: "b" },
      { p: "b" },
      {},
      "accepted",
    ],
    "an empty map whose key both own": [
      MAP,
      { a: "b" },
      { a: "b" },
      {},
      "accepted",
    ],
    "an empty parent of a provider's keys": [
      object({ a: STRING, tags: MAP }),
      { a: "b" },
      { tags: { p: "b" } },
      {},
      "accepted",
    ],
    "null for a map that had only Crossplane's keys": [
      MAP,
      { a: "b" },
      undefined,
      null,
      "rejected",
    ],
    "null for a provider's map": [MAP, {}, { p: "b" }, null, "accepted"],
    "a required field that a provider owns": [
      required,
      { b: "a" },
      { a: "b" },
      { b: "b" },
      "accepted",
    ],
    "a required field that Crossplane drops": [
      required,
      { a: "a" },
      undefined,
      { b: "b" },
      "rejected",
    ],
    "a minimum size that a provider's keys meet": [
      { ...MAP, minProperties: 2 },
      { a: "a" },
      { p: "b" },
      { a: "b" },
      "accepted",
    ],
  };

  it.each(Object.entries(UPDATES))(
    "for %s",
    async (_name, [schema, own, other, field, verdict]) => {
      const existing = stored(TYPE, { field: own }, other && { field: other });

      const stderr = await stderrOf({ ...TYPE, field }, [existing], schema);

      expect(verdictOf(stderr)).toBe(verdict);
    },
  );

  it.each(Object.entries(UPDATES))(
    "as unchecked without managedFields, for %s",
    async (_name, [schema, own, other, field]) => {
      const existing = stored(
        TYPE,
        { field: own },
        other && { field: other },
        false,
      );

      const stderr = await stderrOf({ ...TYPE, field }, [existing], schema);

      expect(verdictOf(stderr)).toBe("unchecked");
    },
  );

  it("for a dropped object that has a required and a defaulted field", async () => {
    const block = object(
      { a: STRING, b: { ...STRING, default: "b" } },
      { required: ["a"] },
    );
    const existing = stored(
      TYPE,
      { field: { block: { a: "a" }, c: "c" } },
      undefined,
    );
    const field = { block: { a: "a", b: "b" }, c: "c" };

    const stderr = await stderrOf(
      { ...TYPE, field: { c: "c" } },
      [{ ...existing, field }],
      object({ block, c: STRING }),
    );

    expect(verdictOf(stderr)).toBe("accepted");
  });

  const long = { key: "a", value: "long" };
  it.each([
    [
      "an emptied atomic map",
      { ...MAP, "x-kubernetes-map-type": "atomic" },
      { a: "b" },
      {},
      "accepted",
    ],
    ["an emptied field without a type", OPEN, { a: "b" }, {}, "accepted"],
    [
      "an unchanged value under a stricter schema",
      SHORT,
      "long",
      "long",
      "accepted",
    ],
    [
      "a changed value under a stricter schema",
      SHORT,
      "long",
      "longer",
      "rejected",
    ],
    ["an unchanged atomic list", listOf(SHORT), ["long"], ["long"], "accepted"],
    [
      "a changed atomic list",
      listOf(SHORT),
      ["long"],
      ["long", "a"],
      "rejected",
    ],
    [
      "an unchanged field of a map list's item",
      MAP_LIST,
      [long],
      [{ key: "b" }, { ...long, note: "a" }],
      "accepted",
    ],
  ])("for %s", async (_name, schema, before, field, verdict) => {
    const existing = stored(TYPE, { field: before }, undefined);

    const stderr = await stderrOf({ ...TYPE, field }, [existing], schema);

    expect(verdictOf(stderr)).toBe(verdict);
  });

  const pattern = (text) => ({ ...STRING, pattern: text });
  const set = listOf(STRING, { "x-kubernetes-list-type": "set" });
  it.each([
    ["a POSIX class", pattern("^[[:print:]]+$"), "a b", "accepted"],
    [
      "a POSIX class that does not match",
      pattern("^[[:digit:]]+$"),
      "a",
      "rejected",
    ],
    ["a long repetition", pattern("^.{0,1000}$"), "a b", "accepted"],
    [
      "a case-insensitive pattern",
      pattern("(?i)^[a-z0-9._%+-]+@[a-z0-9.-]+\\.[a-z]{2,}$"),
      "A@B.org",
      "accepted",
    ],
    ["Go's anchors", pattern("\\A\\pL+\\z"), "äb", "accepted"],
    [
      "a pattern in a branch",
      { ...STRING, anyOf: [pattern("^[[:print:]]+$")] },
      "a",
      "unchecked",
    ],
    [
      "formats that select a branch",
      { ...STRING, oneOf: [{ format: "ipv4" }, { format: "ipv6" }] },
      "127.0.0.1",
      "unchecked",
    ],
    [
      "a large set",
      set,
      Array.from({ length: 30_000 }, (_, i) => `v${i}`),
      "accepted",
    ],
    ["a set with a duplicate", set, ["a", "a"], "rejected"],
    ["an unknown field", object({ a: STRING }), { b: 1 }, "rejected"],
    [
      "an unknown field below an open parent",
      object({ a: object({ b: STRING }) }, OPEN),
      { a: { c: 1 } },
      "pruned",
    ],
    [
      "a field of an object without properties",
      { type: "object" },
      { a: 1 },
      "pruned",
    ],
    [
      "an unknown field in an open list",
      listOf(object({ a: STRING }), OPEN),
      [{ b: 1 }],
      "accepted",
    ],
    [
      "scalars in an untyped map",
      UNTYPED_MAP,
      { a: 1, b: null, c: [1, [null]] },
      "accepted",
    ],
    ["an object in an untyped map", UNTYPED_MAP, { a: { b: 1 } }, "pruned"],
    [
      "an object in the lists of an untyped map",
      UNTYPED_MAP,
      { a: [[{ b: 1 }]] },
      "pruned",
    ],
    [
      "an object in an open list of untyped maps",
      listOf(UNTYPED_MAP, OPEN),
      [{ a: { b: 1 } }],
      "pruned",
    ],
    [
      "a field under additionalProperties: false",
      { type: "object", additionalProperties: false, ...OPEN },
      { a: 1 },
      "rejected",
    ],
  ])("for %s", async (_name, schema, field, verdict) => {
    expect(verdictOf(await stderrOf({ ...TYPE, field }, [], schema))).toBe(
      verdict,
    );
  });

  const embedded = {
    type: "object",
    "x-kubernetes-embedded-resource": true,
    ...OPEN,
  };
  it.each([
    [
      { metadata: { name: "System:A b", creationTimestamp: null, uid: "1" } },
      null,
    ],
    [{ metadata: null, apiVersion: "Foo_bar/V1" }, null],
    [{ metadata: { finalizers: ["plain"] } }, null],
    [{ spec: { template: { metadata: { labels: { a: "+" } } } } }, null],
    [{ metadata: { labels: { a: "1+build" } } }, 'metadata.labels["a"]'],
    [{ metadata: { annotations: { a: 8080 } } }, 'metadata.annotations["a"]'],
    [{ metadata: { lables: {} } }, "metadata.lables"],
    [{ metadata: { name: "a/b" } }, "metadata.name"],
    [{ metadata: { generateName: "a%" } }, "metadata.generateName"],
    [{ metadata: { namespace: "A_b" } }, "metadata.namespace"],
    [{ metadata: { finalizers: ["a b"] } }, "metadata.finalizers"],
    [{ metadata: "a" }, "metadata"],
    [{ apiVersion: "" }, "apiVersion"],
    [{ apiVersion: "a/b/c" }, "apiVersion"],
    [{ kind: "A b" }, "kind"],
  ])("for an embedded manifest with %j", async (fields, invalid) => {
    const field = [{ apiVersion: "v1", kind: "ConfigMap", ...fields }];

    const stderr = await stderrOf({ ...TYPE, field }, [], listOf(embedded));

    expect(warningsIn(stderr)).toEqual(
      invalid === null
        ? []
        : [
            expect.stringContaining(
              `rejects the resource "a": field[].${invalid}: `,
            ),
          ],
    );
  });

  const secret = { apiVersion: "v1", kind: "Secret" };
  const configMap = { apiVersion: "v1", kind: "ConfigMap" };
  const tls = { type: "kubernetes.io/tls" };
  const finalizers = { metadata: { finalizers: ["plain"] } };
  const rbac = "rbac.authorization.k8s.io";
  it.each([
    [secret, { type: "" }, { type: "Opaque" }, "accepted"],
    [secret, { type: "" }, { type: "example.org/other" }, "rejected"],
    [
      { apiVersion: `${rbac}/v1`, kind: "RoleBinding" },
      { roleRef: { apiGroup: "" } },
      { roleRef: { apiGroup: rbac } },
      "accepted",
    ],
  ])(
    "for a %j with the immutable field %j, stored as %j",
    async (type, sent, existing, verdict) => {
      const stderr = await stderrOf({ ...type, ...sent }, [
        stored(type, existing),
      ]);

      expect(verdictOf(stderr)).toBe(verdict);
    },
  );

  it.each([
    [
      "a TLS Secret whose keys another controller wrote",
      secret,
      tls,
      { data: { "tls.crt": "", "tls.key": "" } },
      "accepted",
    ],
    [
      "a ConfigMap that another controller made immutable",
      configMap,
      { data: { a: "b" } },
      { immutable: true, data: { c: "d" } },
      "accepted",
    ],
    [
      "a Lease with an unqualified finalizer",
      { apiVersion: "coordination.k8s.io/v1", kind: "Lease" },
      finalizers,
      undefined,
      "accepted",
    ],
    [
      "a ConfigMap with an unqualified finalizer",
      configMap,
      finalizers,
      undefined,
      "rejected",
    ],
  ])("for %s", async (_name, type, own, other, verdict) => {
    const stderr = await stderrOf({ ...type, ...own }, [
      stored(type, own, other),
    ]);

    expect(verdictOf(stderr)).toBe(verdict);
  });

  it.each(["", null])(
    "for the resourceVersion %j, which only built-in kinds accept",
    async (resourceVersion) => {
      const metadata = { resourceVersion };
      const { desired } = desiring({
        custom: { ...TYPE, metadata },
        builtIn: { ...configMap, metadata },
      });
      await serve(() => ({
        desired: { ...desired, composite: { resource: { metadata } } },
      }));

      expect(warningsIn((await run()).stderr)).toEqual([
        expect.stringContaining("rejects the XR's metadata.resourceVersion"),
        expect.stringContaining(
          'rejects the resource "custom": metadata.resourceVersion',
        ),
      ]);
    },
  );

  it("for an Operation's Role with any name, and its patch of an object that the files lack", async () => {
    const metadata = { name: "Admin_Role", namespace: "a" };
    await serve(() =>
      desiring({
        role: {
          apiVersion: "rbac.authorization.k8s.io/v1",
          kind: "Role",
          metadata,
        },
        patch: { ...secret, ...tls, metadata: { name: "a", namespace: "a" } },
      }),
    );
    const operation = await writeList("operation.yaml", {
      apiVersion: "ops.crossplane.io/v1alpha1",
      kind: "Operation",
      metadata: { name: "a" },
      spec: { pipeline: [{ step: "a", functionRef: { name: "fn" } }] },
    });

    const { stderr } = await runWith([operation]);

    expect(stderr).not.toContain("rejects");
    expect(stderr).toMatch(/"patch" is valid only as a patch .*tls\.crt/u);
  });
});
