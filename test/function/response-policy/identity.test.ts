import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { resourceKindOf } from "../../../src/admission/index.js";
import { HeaderReader } from "../../../src/function/state/object-header.js";
import { generatedName } from "../../../src/function/index.js";
import { decodeStruct } from "../../../src/function/protobuf/struct.js";
import {
  bytesField,
  varintField,
} from "../../../src/function/protobuf/wire.js";
import { concat, recordingLogger } from "../fixtures.js";
import {
  claimedXr,
  clusterXr,
  configMap,
  generated,
  namespacedXr,
  object,
  useRefusals,
} from "./pipeline.js";

const refusalOf = useRefusals();
const permit = (when: string) =>
  `permit (principal, action == Action::"composeResource", resource) when { ${when} };`;

describe("function/response-policy object identity", () => {
  const is = (attribute: string, value: string | null) =>
    value === null
      ? `!(context has ${attribute})`
      : `context has ${attribute} && context.${attribute} == "${value}"`;
  const crossplane1 = {
    name: "shop-x7k2p",
    generateName: "shop-",
    creationTimestamp: "2026-01-02T00:00:01Z",
  };

  it.each([
    {
      name: "an unnamed resource of a namespaced XR gets a generated name in the XR's namespace",
      want: ["team-a", null, true],
    },
    {
      name: "a namespaced XR overrides the response's namespace",
      desired: { name: "a", namespace: "team-b" },
      want: ["team-a", "a", false],
    },
    {
      name: "a claim's XR uses the response's namespace",
      composite: claimedXr,
      desired: { name: "settings", namespace: "team-b" },
      want: ["team-b", "settings", false],
    },
    {
      name: "a claim does not supply a namespace",
      composite: claimedXr,
      want: [null, null, true],
    },
    {
      name: "a custom generateName gives a generated name on the first reconcile",
      desired: { generateName: "settings-" },
      want: ["team-a", null, true],
    },
    {
      name: "a custom generateName gives a generated name on the second reconcile",
      desired: { generateName: "settings" },
      observed: {
        generateName: "settings",
        name: generated("hook", "settings"),
      },
      want: ["team-a", generated("hook", "settings"), true],
    },
    {
      name: "metadata.name takes precedence over generateName",
      desired: { generateName: "shop-", name: "shop-victim" },
      want: ["team-a", "shop-victim", false],
    },
    {
      name: "a non-string name is replaced by a generated name",
      desired: { name: 7 },
      want: ["team-a", null, true],
    },
    {
      name: "the second reconcile keeps the generated name, whatever the response specifies",
      composite: clusterXr,
      desired: { name: "other", namespace: "team-b" },
      observed: {
        generateName: "shop-",
        name: generated("hook"),
        namespace: "team-a",
      },
      want: ["team-a", generated("hook"), true],
    },
    {
      name: "an observed cluster-scoped resource has no namespace, whatever the response specifies",
      composite: clusterXr,
      desired: { namespace: "team-a" },
      observed: { name: "global" },
      want: [null, "global", false],
    },
    {
      name: "a kind change keeps the observed name and namespace",
      composite: claimedXr,
      desired: { namespace: "team-a" },
      observedKind: "Service",
      observed: { name: "settings", namespace: "team-b" },
      want: ["team-b", "settings", false],
    },
    {
      name: "a kind change keeps a generated name",
      observedKind: "Service",
      observed: { generateName: "shop-", name: generated("hook") },
      want: ["team-a", generated("hook"), true],
    },
    {
      name: "a taken-over object keeps its identity when the response omits its name",
      composite: claimedXr,
      desired: { namespace: "team-a" },
      observed: { name: "settings", namespace: "team-b" },
      want: ["team-b", "settings", false],
    },
    {
      name: "a matching generateName does not make a taken-over object's name generated",
      observed: { generateName: "shop-", name: "shop-0123456789ab" },
      want: ["team-a", "shop-0123456789ab", false],
    },
    {
      name: "a name that was generated for another resource is not treated as generated",
      observed: { generateName: "shop-", name: generated("platform") },
      want: ["team-a", generated("platform"), false],
    },
    {
      name: "a random suffix is not treated as generated when the caller is Crossplane 2.2 or later",
      observed: crossplane1,
      want: ["team-a", "shop-x7k2p", false],
    },
    {
      name: "a random suffix is treated as generated when the caller may be Crossplane 1",
      meta: {},
      observed: crossplane1,
      want: ["team-a", "shop-x7k2p", true],
    },
    {
      name: "a random suffix is not treated as generated if the object is older than the XR",
      meta: {},
      observed: { ...crossplane1, creationTimestamp: "2026-01-01T00:00:00Z" },
      want: ["team-a", "shop-x7k2p", false],
    },
    {
      name: "a random suffix after a non-default prefix is not treated as generated",
      meta: {},
      observed: { ...crossplane1, name: "db-x7k2p", generateName: "db-" },
      want: ["team-a", "db-x7k2p", false],
    },
    {
      name: "a word is not mistaken for a random suffix",
      meta: {},
      observed: { ...crossplane1, name: "shop-admin" },
      want: ["team-a", "shop-admin", false],
    },
    {
      name: "an Operation uses the name and namespace from the response",
      composite: null,
      desired: { name: "settings", namespace: "team-b" },
      want: ["team-b", "settings", false],
    },
    {
      name: "an Operation generates no name",
      composite: null,
      desired: { generateName: "a-" },
      want: [null, null, false],
    },
  ])("$name", async (row) => {
    const { composite = namespacedXr, observedKind = "ConfigMap", meta } = row;
    const [namespace, name, isGenerated] = row.want;
    const expected = `${is("objectNamespace", namespace)} && ${is("objectName", name)} && context.nameGenerated == ${isGenerated} && context.name == "hook"`;
    const exchange = {
      request: {
        ...(meta && { meta }),
        observed: {
          ...(composite && { composite }),
          resources: row.observed
            ? { hook: object("v1", observedKind, row.observed) }
            : {},
        },
      },
      response: { desired: { resources: { hook: configMap(row.desired) } } },
    };

    expect(
      await refusalOf({ ...exchange, composition: permit(expected) }),
    ).toBe("");
    expect(
      await refusalOf({ ...exchange, operator: permit(`!(${expected})`) }),
    ).toContain('"hook" (add)');
  });

  it("computes the name that Crossplane 2.3.4 generated", () => {
    expect(
      generatedName(
        "world-",
        "6c0b7eeb-949c-4861-9541-8844b132ca98",
        "greeting",
      ),
    ).toBe("world-6d343dc74867");
  });

  it("identifies the XR by its own name and namespace", async () => {
    const composition = permit(
      `${is("objectName", "shop")} && ${is("objectNamespace", "team-a")} && !context.nameGenerated`,
    );
    const response = {
      desired: { composite: { resource: { status: { a: 1 } } } },
    };

    expect(await refusalOf({ composition, response })).toBe("");
  });

  it.each([
    [
      "accepts a rename when the policy permits both names",
      "own-a",
      "own-b",
      "",
    ],
    [
      "refuses a rename when the policy denies the old name",
      "platform",
      "own-b",
      'the name "platform"',
    ],
    [
      "refuses a rename when the policy denies the new name",
      "own-a",
      "victim",
      'the name "victim"',
    ],
  ])("%s", async (_name, from, to, want) => {
    const refusal = await refusalOf({
      composition: permit(
        'context has objectName && context.objectName like "own-*"',
      ),
      request: { desired: { resources: { a: configMap({ name: from }) } } },
      response: { desired: { resources: { a: configMap({ name: to }) } } },
    });

    expect(/the name "[^"]*"|^$/u.exec(refusal)?.[0]).toBe(want);
  });

  it("names the object in a refusal when the policy reads its identity", async () => {
    const refusal = await refusalOf({
      composition: permit("context.nameGenerated"),
      request: { observed: { composite: claimedXr } },
      response: {
        desired: {
          resources: {
            a: configMap({ name: "settings", namespace: "team-b" }),
          },
        },
      },
    });

    expect(refusal).toMatch(
      /^composed core\/ConfigMap "a" \(add\), .* compositionPolicy .* \(composeResource\): the object has the name "settings", which Crossplane did not generate, and the namespace "team-b"$/,
    );
  });

  it("refuses an empty composition resource name, which could reuse another resource's generated name", async () => {
    const annotations = {
      "crossplane.io/composition-resource-name": "platform",
    };

    const refusal = await refusalOf({
      composition: permit("context.nameGenerated"),
      response: { desired: { resources: { "": configMap({ annotations }) } } },
    });

    expect(refusal).toContain("an empty composition resource name");
  });

  it.each([
    [
      "shares one decision among resources when the policy mentions their names only in a comment",
      permit("context.nameGenerated && context has objectNamespace") +
        "// name objectName",
      1,
    ],
    [
      "shares one decision among resources when only a requireResource rule reads a name",
      permit("true") +
        'permit (principal, action == Action::"requireResource", resource) when { context has name };',
      1,
    ],
    [
      "evaluates each resource when the policy reads the name through an escaped attribute",
      permit('context["n\\u{61}me"] != ""'),
      3,
    ],
  ])("%s", async (_name, composition, want) => {
    const { logger, lines } = recordingLogger();
    const resources = { a: configMap(), b: configMap(), c: configMap() };

    await refusalOf({
      composition,
      logger,
      response: { desired: { resources } },
    });

    expect(
      lines.filter(({ message }) => message === "policy decision"),
    ).toHaveLength(want);
  });

  it("still loads a rule that compares the whole context", async () => {
    const composition = permit(
      'context == { change: "add", name: "a", target: "composed" }',
    );
    const response = { desired: { resources: { a: configMap() } } };

    expect(await refusalOf({ composition, response })).toBe("");
  });

  it("reads an object's identifying fields as a protobuf decoder does, in any encoding", async () => {
    const text = (field: number, value: string) =>
      bytesField(field, Buffer.from(value));
    const struct = (keys: string[], value: fc.Arbitrary<Uint8Array>) =>
      fc
        .array(
          fc
            .shuffledSubarray(keys, { minLength: 1, maxLength: 2 })
            .chain((names) =>
              fc
                .array(value, { maxLength: 2 })
                .chain((values) => {
                  const fields = [
                    ...names.map((key) => text(1, key)),
                    ...values.map((each) => bytesField(2, each)),
                  ];
                  return fc.shuffledSubarray(fields, {
                    minLength: fields.length,
                  });
                })
                .map((fields) => bytesField(1, concat(...fields))),
            ),
          { maxLength: 6 },
        )
        .map((entries) => concat(...entries));
    const scalar = fc.constantFrom(
      text(3, "v1"),
      text(3, "ü"),
      text(3, ""),
      varintField(4, 1),
    );
    const metadata = struct(
      ["name", "namespace", "generateName", "names"],
      scalar,
    );
    const value = fc.oneof(
      scalar,
      metadata.map((each) => bytesField(5, each)),
    );
    const body = struct(["apiVersion", "kind", "metadata", "kinD"], value);
    const string = (each: unknown) => (typeof each === "string" ? each : "");

    const reader = new HeaderReader();

    await fc.assert(
      fc.property(fc.array(body, { maxLength: 2 }), (pieces) => {
        const whole = concat(...pieces);
        const rules = { subject: "a", maxDepth: 10, maxValues: 1_000 };
        const json = decodeStruct(
          whole,
          [{ start: 0, end: whole.length }],
          rules,
        );
        const bytes = concat(...pieces.map((piece) => bytesField(1, piece)));

        const resource = { bytes, pieces: [{ start: 0, end: bytes.length }] };

        expect(reader.read(resource)).toEqual({
          kind: resourceKindOf(string(json.apiVersion), string(json.kind)),
          apiVersion: string(json.apiVersion),
          name: string(json.metadata?.name),
          namespace: string(json.metadata?.namespace),
          generateName: string(json.metadata?.generateName),
        });
      }),
    );
  });
});

describe("function/response-policy one object under two composition resource names", () => {
  const addOnly = permit('context.change == "add"');
  const platform = configMap({ name: "settings", namespace: "team-a" });
  const aliased = (what: string) =>
    `composed ${what}, which the compositionPolicy does not permit (composeResource): composed resource "hook" is the same object`;
  const refused = aliased('core/ConfigMap "platform" (modify)');

  it.each([
    {
      name: "refuses to add the same object as a desired resource",
      desired: platform,
      hook: platform,
      want: refused,
    },
    {
      name: "refuses to add the same object as a later step's observed resource",
      observed: platform,
      hook: platform,
      want: refused,
    },
    {
      name: "detects an alias of a desired resource by its observed name",
      desired: configMap(),
      observed: platform,
      hook: platform,
      want: refused,
    },
    {
      name: "detects an alias of a name that Crossplane is about to generate",
      desired: configMap({ namespace: "team-a" }),
      hook: configMap({ name: generated("platform"), namespace: "team-a" }),
      want: refused,
    },
    {
      name: "detects an alias when the XR overrides the namespace",
      composite: namespacedXr,
      desired: platform,
      hook: configMap({ name: "settings", namespace: "elsewhere" }),
      want: refused,
    },
    {
      name: "detects an alias with another API version and kind spelling",
      desired: platform,
      hook: object("/v2", "configmap", {
        name: "settings",
        namespace: "team-a",
      }),
      want: refused,
    },
    {
      name: "detects an alias of a cluster-scoped object that specifies a namespace",
      observed: object("example.org/v1", "Bucket", { name: "a" }),
      hook: object("example.org/v1", "Bucket", {
        name: "a",
        namespace: "team-a",
      }),
      want: aliased('example.org/Bucket "platform" (modify)'),
    },
    {
      name: "detects an alias of the XR itself",
      hook: object("example.org/v1", "App", { name: "shop" }),
      want: aliased("example.org/App (composite, modify)"),
    },
    {
      name: "treats another namespace as a different object",
      desired: platform,
      hook: configMap({ name: "settings", namespace: "team-b" }),
      want: "",
    },
    {
      name: "treats another kind as a different object",
      desired: platform,
      hook: object("v1", "Service", { name: "settings", namespace: "team-a" }),
      want: "",
    },
    {
      name: "treats two generated names as different objects",
      desired: configMap(),
      hook: configMap(),
      want: "",
    },
  ])(
    "$name",
    async ({ composite = claimedXr, desired, observed, hook, want }) => {
      const before = desired ? { platform: desired } : {};

      const refusal = await refusalOf({
        composition: addOnly,
        request: {
          observed: {
            composite,
            resources: observed ? { platform: observed } : {},
          },
          desired: { resources: before },
        },
        response: { desired: { resources: { ...before, hook } } },
      });

      expect(refusal).toBe(want);
    },
  );

  it("does not treat a module's own observed resource as an alias", async () => {
    const resources = { hook: platform };

    const refusal = await refusalOf({
      composition: addOnly,
      request: { observed: { composite: namespacedXr, resources } },
      response: { desired: { resources } },
    });

    expect(refusal).toBe("");
  });

  it("accepts an alias when the policy permits modifying the aliased resource", async () => {
    const refusal = await refusalOf({
      composition: addOnly + permit('context.name == "platform"'),
      request: { desired: { resources: { platform } } },
      response: { desired: { resources: { platform, hook: platform } } },
    });

    expect(refusal).toBe("");
  });
});
