/** Without a `permit` that names a kind, nothing outside the list in docs/tenants.md passes. */
import { isDeepStrictEqual } from "node:util";

import * as fc from "fast-check";
import { expect, it } from "vitest";

import { clusterXr, object } from "./pipeline.js";
import { rule, selecting, status, useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();

const plain = <T>(value: T): T => JSON.parse(JSON.stringify(value));
const optional = (...values) => fc.constantFrom(undefined, ...values);
const NAMESPACES = ["team-a", "team-b", ""];

const anyXr = fc
  .record({
    namespace: optional("team-a"),
    label: optional(...NAMESPACES),
    annotation: optional("inner"),
    controller: optional(true, false),
    claim: optional(...NAMESPACES),
  })
  .map(({ annotation, claim, controller, label, namespace }) => {
    const isComposed = annotation !== undefined || controller === true;
    const resource = plain({
      ...clusterXr.resource,
      metadata: {
        ...clusterXr.resource.metadata,
        namespace,
        labels: { "crossplane.io/claim-namespace": label },
        annotations: { "crossplane.io/composition-resource-name": annotation },
        ownerReferences:
          controller === undefined ? undefined : [{ kind: "Site", controller }],
      },
      spec: {
        claimRef:
          claim === undefined
            ? undefined
            : { kind: "AppClaim", namespace: claim },
      },
    });
    const tenant = namespace || label || (isComposed ? "" : claim) || "";
    return { resource, isNamespaced: namespace !== undefined, tenant };
  });

const TYPES = [
  ["v1", "ConfigMap"],
  ["v1", "Secret"],
  ["example.org/v1", "ConfigMap"],
  ["example.org/v1", "DatabaseClaim"],
  ["rbac.authorization.k8s.io/v1", "RoleBinding"],
];
const isConfigMap = ({ resource }) =>
  resource.apiVersion === "v1" && resource.kind === "ConfigMap";

const anyResource = fc
  .record({
    type: fc.constantFrom(...TYPES),
    metadata: optional(
      {},
      { labels: { app: "shop" } },
      { annotations: { a: "b" }, namespace: "team-a" },
    ),
  })
  .map(({ metadata, type: [apiVersion, kind] }) => ({
    resource: plain({
      apiVersion,
      kind,
      metadata,
      spec: { size: 1, list: [1] },
    }),
  }));

const KEYS = [
  "metadata",
  "labels",
  "annotations",
  "spec",
  "status",
  "name",
  "namespace",
  "size",
  "resourceRef",
];
const anyPath = fc.oneof(
  fc.array(fc.constantFrom(...KEYS), { minLength: 1, maxLength: 3 }),
  fc.constantFrom(...KEYS).map((key) => ["metadata", key]),
  fc.constantFrom(...KEYS).map((key) => ["metadata", "labels", key]),
);

/** Sets the value at a path, or removes it if the value is undefined. */
function withValue(target, [key, ...below], value) {
  if (key === undefined) return value;
  const parent =
    typeof target === "object" && !Array.isArray(target) ? target : {};
  return { ...parent, [key]: withValue(parent?.[key], below, value) };
}

/** Maps an earlier step's resource to the module's version; undefined = it is removed. */
const anyEdit = fc.oneof(
  {
    weight: 6,
    arbitrary: fc
      .tuple(anyPath, optional("a", 2, null, {}, [], { a: "b" }))
      .map(([path, value]) => (old) => ({
        ...old,
        resource: plain(withValue(old.resource, path, value)),
      })),
  },
  fc
    .constantFrom(...TYPES, ["example.org/v2", "DatabaseClaim"])
    .map(([apiVersion, kind]) => (old) => ({
      ...old,
      resource: { ...old.resource, apiVersion, kind },
    })),
  fc.constantFrom(
    (old) => old,
    (old) => ({ ...old, ready: 1 }),
    (old) => ({ ...old, connectionDetails: { a: Uint8Array.of(1) } }),
    () => undefined,
  ),
);

/** Rules that name no kind, and so lift nothing. */
const anyPolicy = fc.constantFrom(
  { rules: "" },
  { rules: "" },
  { rules: "permit (principal, action, resource);" },
  {
    rules:
      rule("permit", "composeResource") + rule("permit", "requireResource"),
  },
  {
    rules: "permit (principal, action, resource);",
    input: { profile: "restricted" },
  },
);

const sometimes = (arbitrary, otherwise) =>
  fc.oneof({ weight: 5, arbitrary: fc.constant(otherwise) }, arbitrary);

const anyObjects = fc.array(
  fc
    .tuple(fc.constantFrom(...TYPES), optional("team-a", "team-b"))
    .map(([[apiVersion, kind], namespace]) =>
      object(apiVersion, kind, plain({ name: "a", namespace })),
    ),
  { minLength: 1, maxLength: 4 },
);

const anyCall = fc.record({
  xr: anyXr,
  policy: anyPolicy,
  edits: fc.array(fc.tuple(anyResource, anyEdit), { maxLength: 2 }),
  added: sometimes(anyResource, undefined),
  selector: sometimes(
    fc.constantFrom({ name: "a" }, { labels: {}, namespace: "team-a" }),
    undefined,
  ),
  received: sometimes(anyObjects, []),
});

function withoutLabels({ connectionDetails, resource }) {
  const { metadata = {} } = resource;
  const isObject =
    typeof metadata === "object" && metadata && !Array.isArray(metadata);
  return [
    connectionDetails,
    { ...resource, metadata: isObject ? { ...metadata, labels: 0 } : metadata },
  ];
}

/** The manual's list. It shares no code with the runtime. */
function isListed(
  { added, policy, received, selector, xr },
  versions,
): boolean {
  if (selector || received.length > 0) return false;
  if (added && !(xr.isNamespaced && isConfigMap(added))) return false;
  const mayLabel = xr.isNamespaced || policy.input !== undefined;
  return versions.every(([old, now]) => {
    if (isDeepStrictEqual(old, now)) return true;
    if (now === undefined) return mayLabel;
    if (xr.isNamespaced && isConfigMap(old)) return isConfigMap(now);
    return (
      mayLabel && isDeepStrictEqual(withoutLabels(old), withoutLabels(now))
    );
  });
}

it("a call passes only if it stays within the list, and without the restricted profile it then does", async () => {
  const counts = {
    changedAndPassed: 0,
    clusterScopedPassed: 0,
    editRefused: 0,
    objectRefused: 0,
  };

  await fc.assert(
    fc.asyncProperty(anyCall, async (call) => {
      const { added, edits, policy, received, selector, xr } = call;
      const versions = edits.map(([old, edit]) => [old, edit(old)]);
      const stateOf = (side: number) =>
        Object.fromEntries(
          versions.flatMap((both, at) =>
            both[side] ? [[`earlier-${at}`, both[side]]] : [],
          ),
        );
      const response = {
        ...(selector && selecting("ConfigMap", selector)),
        desired: {
          composite: status,
          resources: { ...stateOf(1), ...(added && { "hook-a": added }) },
        },
      };

      const message = await refusal(xr, response, {
        ...policy,
        desired: { resources: stateOf(0) },
        required: { requiredResources: { a: { items: received } } },
      });

      const isPassed = message === "";
      if (isPassed || !policy.input)
        expect(isPassed, message).toBe(isListed(call, versions));
      const isChanged = versions.some(
        ([old, now]) => !isDeepStrictEqual(old, now),
      );
      if (isPassed && isChanged) counts.changedAndPassed++;
      if (isPassed && !xr.isNamespaced) counts.clusterScopedPassed++;
      if (message.includes("need not change")) counts.editRefused++;
      if (message.includes("would receive")) counts.objectRefused++;
    }),
    { seed: 160, numRuns: 2_000 },
  );

  expect(
    Math.min(...Object.values(counts)),
    JSON.stringify(counts),
  ).toBeGreaterThan(50);
}, 120_000);

it("a permit for one kind delivers only that kind, of the XR's tenant or without a namespace", async () => {
  const rules = rule(
    "permit",
    "requireResource",
    'resource == Kind::"core/ConfigMap")',
  );
  const anyItem = fc
    .tuple(
      fc.constantFrom("ConfigMap", "ConfigMap", "Secret"),
      optional("team-a", "team-a", "team-b"),
    )
    .map(([kind, namespace]) =>
      object("v1", kind, plain({ name: "a", namespace })),
    );
  const counts = { true: 0, false: 0 };

  await fc.assert(
    fc.asyncProperty(
      anyXr,
      fc.array(anyItem, { minLength: 1, maxLength: 3 }),
      async (xr, items) => {
        const message = await refusal(
          xr,
          {},
          { rules, required: { requiredResources: { a: { items } } } },
        );

        const isPermitted = items.every(
          (item) =>
            isConfigMap(item) &&
            [undefined, xr.tenant].includes(item.resource.metadata.namespace),
        );
        expect(message === "", message).toBe(isPermitted);
        counts[isPermitted]++;
      },
    ),
    { seed: 160, numRuns: 500 },
  );

  expect(Math.min(counts.true, counts.false)).toBeGreaterThan(50);
});
