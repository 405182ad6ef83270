import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { redactSecrets } from "../../../src/function/recording/redact.js";
import {
  REDACTED_MARKER,
  REDACTED_MARKER_BASE64,
} from "../../../src/function/recording/index.js";
import { findPlantedSecrets } from "../../support/output/planted-secret.js";

const PASSWORD = 'hunter2 & "Schlüssel"\n';
const base64 = (text: string) => Buffer.from(text).toString("base64");
/** The base64 value is wrapped across two lines, as in handwritten YAML. */
const bytes = { password: base64(PASSWORD).replace(/.{12}/u, "$&\n") };
const secret = { kind: "Secret", data: bytes };
const resource = (inner: JsonObject) => ({ resource: inner });
const lastApplied = (object: JsonObject) => ({
  metadata: {
    annotations: {
      "kubectl.kubernetes.io/last-applied-configuration":
        JSON.stringify(object),
    },
  },
});

/** A request for each location that can hold a secret, keyed by its field path. */
const SECRET_LOCATIONS: Readonly<Record<string, JsonObject>> = {
  "credentials.db": {
    credentials: { db: { credentialData: { data: bytes } } },
  },
  "observed.composite.connectionDetails": {
    observed: { composite: { connectionDetails: bytes } },
  },
  "observed.resources.db.connectionDetails": {
    observed: { resources: { db: { connectionDetails: bytes } } },
  },
  "desired.composite.connectionDetails": {
    desired: { composite: { connectionDetails: bytes } },
  },
  "desired.resources.db.connectionDetails": {
    desired: { resources: { db: { connectionDetails: bytes } } },
  },
  "requiredResources.db.items[1].connectionDetails": {
    requiredResources: { db: { items: [{}, { connectionDetails: bytes }] } },
  },
  "extraResources.db.items[0].connectionDetails": {
    extraResources: { db: { items: [{ connectionDetails: bytes }] } },
  },
  "observed.resources.secret.resource.data": {
    observed: { resources: { secret: resource(secret) } },
  },
  "desired.resources.secret.resource.stringData": {
    desired: {
      resources: {
        secret: resource({ kind: "Secret", stringData: { a: PASSWORD } }),
      },
    },
  },
  "observed.resources.object.resource.spec.forProvider.manifest.data": {
    observed: {
      resources: {
        object: resource({ spec: { forProvider: { manifest: secret } } }),
      },
    },
  },
  "observed.composite.resource.status.made[0].data": {
    observed: { composite: resource({ status: { made: [secret] } }) },
  },
  "requiredResources.all.items[0].resource.items[0].data": {
    requiredResources: {
      all: { items: [resource({ kind: "List", items: [secret] })] },
    },
  },
  "requiredResources.typed.items[0].resource.items[0].data": {
    requiredResources: {
      typed: {
        items: [resource({ kind: "SecretList", items: [{ data: bytes }] })],
      },
    },
  },
  'context["example.org/secrets"][0].data': {
    context: { "example.org/secrets": [secret] },
  },
  "input.config.template.stringData": {
    input: {
      config: { template: { kind: "Secret", stringData: { a: PASSWORD } } },
    },
  },
  'observed.composite.resource.metadata.annotations["kubectl.kubernetes.io/last-applied-configuration"]':
    { observed: { composite: resource(lastApplied(secret)) } },
};

/** Copies of the secret in ordinary fields, in every encoding. */
const COPIES: JsonObject = {
  text: PASSWORD,
  trimmed: PASSWORD.trim(),
  longer: `the password is ${PASSWORD}!`,
  json: JSON.stringify({ password: PASSWORD }),
  goJson: JSON.stringify({ password: PASSWORD }).replace("&", "\\u0026"),
  url: `postgres://admin:${encodeURIComponent(PASSWORD.trim())}@db/app`,
  base64: base64(PASSWORD),
  variable: `TOKEN=${base64(PASSWORD)}`,
  basic: `Basic ${base64(`admin:${PASSWORD}`)}`,
  basic2: `Basic ${base64(`root:${PASSWORD}`)}`,
  jwt: Buffer.from(`ab${PASSWORD}`).toString("base64url"),
  keys: { [PASSWORD]: 1, [`${PASSWORD}!`]: 2, [base64(PASSWORD)]: { a: "b" } },
};

describe("function/recording/redact", () => {
  it.each(Object.entries(SECRET_LOCATIONS))(
    "redacts %s and its copies in every encoding",
    (path, location) => {
      const request = structuredClone({
        context: COPIES,
        desired: { resources: { [PASSWORD]: {} } },
        ...location,
        meta: { tag: "c0ffee" },
        requiredSchemas: {},
      }) as JsonObject;
      request["requiredSchemas"] = {
        a: { openapiV3: structuredClone(COPIES) },
      };
      const paths = redactSecrets(request);

      expect(paths).toContain(path);
      expect(paths).toContain("requiredSchemas.a.openapiV3.basic");
      expect(new Set(paths).size).toBe(paths.length);
      expect(findPlantedSecrets(JSON.stringify([request, paths]))).toEqual([]);
      expect(request["meta"]).toEqual({ tag: "c0ffee" });
    },
  );

  it.each<[string, JsonObject]>([
    [
      "the data of a lower-case secret",
      { apiVersion: "v1", kind: "secret", data: bytes },
    ],
    [
      "the data of a Secret with apiVersion /v1",
      { apiVersion: "/v1", kind: "Secret", data: bytes },
    ],
    [
      "the data of a SecretList",
      { apiVersion: "v1", kind: "SecretList", data: bytes },
    ],
    [
      "the stringData of a secretList",
      { apiVersion: "v1", kind: "secretList", stringData: { a: PASSWORD } },
    ],
    [
      "the items of a secretList",
      { apiVersion: "v1", kind: "secretList", items: [{ data: bytes }] },
    ],
    [
      "the items of a secretlist with apiVersion /v1",
      { apiVersion: "/v1", kind: "secretlist", items: [{ data: bytes }] },
    ],
    [
      "the items of a lower-case secret",
      { apiVersion: "v1", kind: "secret", items: [{ data: bytes }] },
    ],
  ])("redacts %s", (_name, object) => {
    const request = structuredClone({
      requiredResources: { a: { items: [resource(object)] } },
      context: COPIES,
    });

    redactSecrets(request);

    expect(findPlantedSecrets(JSON.stringify(request))).toEqual([]);
  });

  it("keeps the data of a kind whose name only starts with Secret", () => {
    const store = { kind: "SecretStore", data: { region: "eu-central-1" } };

    expect(redactSecrets({ context: { store } })).toEqual([]);
  });

  it("replaces secrets with a plain or base64 marker, and leaves other values unchanged", () => {
    const request: JsonObject = {
      observed: {
        composite: resource({
          kind: "XApp",
          metadata: { name: "app" },
          spec: { token: "hunter2-token", pin: 12345678, replicas: 3 },
        }),
        resources: {
          secret: resource({
            kind: "Secret",
            type: "Opaque",
            data: {
              token: base64("hunter2-token"),
              empty: "",
              user: "YWRtaW4=",
            },
            stringData: { pin: "12345678" },
          }),
          map: resource({
            kind: "ConfigMap",
            data: {
              user: "admin",
              url: "https://hunter2-token@example.org/",
              env: `TOKEN=${base64("hunter2-token")}`,
            },
            binaryData: { token: base64("hunter2-token") },
          }),
        },
      },
    };
    expect(redactSecrets(request)).toEqual([
      "observed.composite.resource.spec.token",
      "observed.composite.resource.spec.pin",
      "observed.resources.secret.resource.data",
      "observed.resources.secret.resource.stringData",
      "observed.resources.map.resource.data.url",
      "observed.resources.map.resource.data.env",
      "observed.resources.map.resource.binaryData.token",
    ]);
    expect(request).toEqual({
      observed: {
        composite: resource({
          kind: "XApp",
          metadata: { name: "app" },
          spec: { token: REDACTED_MARKER, pin: REDACTED_MARKER, replicas: 3 },
        }),
        resources: {
          secret: resource({
            kind: "Secret",
            type: "Opaque",
            data: {
              token: REDACTED_MARKER_BASE64,
              empty: "",
              user: REDACTED_MARKER_BASE64,
            },
            stringData: { pin: REDACTED_MARKER },
          }),
          map: resource({
            kind: "ConfigMap",
            data: {
              user: "admin",
              url: `https://${REDACTED_MARKER}@example.org/`,
              env: `TOKEN=${REDACTED_MARKER_BASE64}`,
            },
            binaryData: { token: REDACTED_MARKER_BASE64 },
          }),
        },
      },
    });
  });

  it("keeps a resource's apiVersion and kind, even if they contain a secret value", () => {
    const type = {
      apiVersion: "postgresql.sql.crossplane.io/v1alpha1",
      kind: "postgres-database",
    };
    const request: JsonObject = {
      observed: {
        resources: {
          db: {
            resource: { ...type, spec: { engine: "postgres" } },
            connectionDetails: { password: base64("postgres") },
          },
        },
      },
    };
    redactSecrets(request);

    expect(request).toMatchObject({
      observed: {
        resources: {
          db: { resource: { ...type, spec: { engine: REDACTED_MARKER } } },
        },
      },
    });
  });

  it("keeps protocol field names that equal a secret value", () => {
    const request: JsonObject = {
      observed: {
        resources: {
          a: resource({
            kind: "Secret",
            stringData: {
              a: "connectionDetails",
              b: "resources",
              c: "observed",
            },
          }),
        },
      },
    };
    redactSecrets(request);

    expect(request).toEqual({
      observed: {
        resources: {
          a: resource({
            kind: "Secret",
            stringData: {
              a: REDACTED_MARKER,
              b: REDACTED_MARKER,
              c: REDACTED_MARKER,
            },
          }),
        },
      },
    });
  });

  const word = fc
    .string({ unit: "grapheme", maxLength: 20 })
    .map((text) => `hunter2-${text}-${text.length}`);

  it("leaves no Secret value in any string or key, wherever the Secret is", async () => {
    await fc.assert(
      fc.property(
        fc.array(word, { minLength: 1, maxLength: 4 }),
        fc.iterator(fc.nat(), { minLength: Infinity }),
        fc.jsonValue({ maxDepth: 5 }),
        fc.jsonValue({ maxDepth: 5 }),
        (values, choices, tree, other) => {
          const choose = () => Number(choices.next().value);
          const value = () => values[choose() % values.length] ?? "";
          const planted = plant(tree as JsonValue, choose, value);
          const request: JsonObject = {
            observed: {
              composite: resource({ status: planted }),
              resources: {
                [value()]: resource({
                  kind: "Secret",
                  stringData: { all: values.join("\n"), ...values },
                }),
              },
            },
            context: { other: plant(other as JsonValue, choose, value) },
          };
          redactSecrets(request);

          expect(findPlantedSecrets(JSON.stringify(request))).toEqual([]);
        },
      ),
    );
  });

  /** Replaces random leaves and keys with secret values and Secrets. */
  function plant(
    tree: JsonValue,
    choose: () => number,
    value: () => string,
  ): JsonValue {
    if (Array.isArray(tree))
      return tree.map((item) => plant(item, choose, value));
    if (typeof tree === "object" && tree !== null) {
      return Object.fromEntries(
        Object.entries(tree).map(([name, member]) => [
          choose() % 4 === 0 ? name + value() : name,
          plant(member, choose, value),
        ]),
      );
    }
    const forms: readonly (() => JsonValue)[] = [
      () => tree,
      () => `${String(tree)}${value()}${value()}`,
      () => base64(`${String(tree)}${value()}`),
      () => ({ kind: "Secret", data: { a: base64(value()) }, metadata: tree }),
      () => ({ kind: "Secret", stringData: { a: value(), b: tree } }),
      () => JSON.stringify([value()]),
    ];
    return forms[choose() % forms.length]?.() ?? null;
  }

  it.each([
    {
      name: "partial matches",
      data: { a: `${"a".repeat(5_000)}b` },
      text: "a".repeat(15_000),
    },
    {
      name: "redacted fields",
      data: { a: "hunter2-secret" },
      text: { ["k".repeat(1_000)]: Array(20_000).fill("hunter2-secret") },
    },
    {
      name: "secret values",
      data: Object.fromEntries(
        Array.from({ length: 100_000 }, (_, i) => [`k${i}`, `hunter2-${i}`]),
      ),
      text: "",
    },
  ])("refuses a request with too many $name", ({ name, data, text }) => {
    const request = { context: { kind: "Secret", stringData: data, text } };
    expect(() => redactSecrets(request)).toThrow(`too many ${name}`);
  });
});
