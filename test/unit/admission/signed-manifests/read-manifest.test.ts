import fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  readFrontendFile,
  readSignedManifest,
} from "../../../../src/admission/signed-manifests/read-manifest.js";
import { readModuleManifest } from "../../../../src/admission/manifest/read-manifest.js";
import { PresenceError } from "../../../../src/admission/signed-manifests/error.js";
import {
  bytesOf,
  type Fields,
  read,
  refusalOf,
  wiki,
  withdrawn,
} from "./documents.js";

const text = bytesOf(wiki).toString();
const host = { coordinate: "obin/local/dev", domain: "obin" };
const release = { publisher: "obin", name: "wiki", version: "0.1.0" };
const workload = { service: "backend", container: "backend" };
const endpoint = {
  name: "run",
  service: "backend",
  api: "wasm",
  address: "oci://ghcr.io/a/b",
};
const withOperations = (operations: unknown, more: Fields = {}) => ({
  authority: {
    principal: "wiki",
    bindings: [{ id: "db", audience: "db", operations, ...more }],
  },
});
const authority = (fields: Fields) => ({
  authority: { principal: "wiki", ...fields },
});
const frontend = {
  title: "Wiki",
  order: 10,
  exposed_module: "./Page",
  host_contract: 1,
};
const surface = {
  id: "a",
  client: "desk",
  title: "A",
  module: "/a.js",
  contract: 1,
  applies: "always",
};
const payload = {
  artifact: "a",
  digest: `sha256:${"0".repeat(64)}`,
  media_type: "application/gzip",
};
const group = { id: "knowledge", title: "Knowledge", order: 1 };

/** The specification's sample document. */
const sample = {
  ...wiki,
  frontend: { ...frontend, payload },
  endpoints: [
    {
      name: "rest",
      service: "backend",
      api: "rest",
      address: "http://localhost:5123",
    },
  ],
};

const refused: [id: string, change: Fields, path: string][] = [
  [
    "R1",
    { workloads: [{ ...workload, spiffe_id: "spiffe://a/b" }], group },
    "workloads[0].spiffe_id",
  ],
  ["R2", { group }, "group"],
  ["R5", { approved_builds: [] }, "approved_builds"],
  ["R5", { public_key: "x" }, "public_key"],
  ["R5", { ["__proto__"]: {} }, "__proto__"],
  ["R5", { host: { ...host, component: "x" } }, "host.component"],
  ["R8", { authority: null }, "authority"],
  ["R8", { group: null }, "group"],
  ["R8", authority({ queues: ["a", null] }), "authority.queues[1]"],
  ...["7.0", "7.5", "7e0", "18446744073709551616", "0", "-1"].map(
    (generation): [string, Fields, string] => [
      "R9",
      { generation: `=${generation}` },
      "generation",
    ],
  ),
  ["R10", { generation: "7" }, "generation"],
  ...["0x7", "007", "+7", "1_0"].map((generation): [string, Fields, string] => [
    "R11",
    { generation: `=${generation}` },
    "generation",
  ]),
  ...["base", "a", "wiki-", "acme local", "acme/wiki", "a".repeat(129)].map(
    (binding): [string, Fields, string] => ["R16", { binding }, "binding"],
  ),
  ...["wiki/admin", "Wiki", "a--b", ""].map(
    (alias): [string, Fields, string] => ["R17", { alias }, "alias"],
  ),
  ...["obin//dev", "Obin", "/a", ""].map(
    (coordinate): [string, Fields, string] => [
      "R18",
      { host: { ...host, coordinate } },
      "host.coordinate",
    ],
  ),
  ["R18", { host: { coordinate: "a" } }, "host.domain"],
  ...["1.0", "v1.0.0", "01.0.0", ">=1.0.0", "^0.1.0", " 1.0.0"].map(
    (version): [string, Fields, string] => [
      "R19",
      { release: { ...release, version } },
      "release.version",
    ],
  ),
  [
    "R20",
    { release: { ...release, publisher: "obin/crm" } },
    "release.publisher",
  ],
  ["R21", { workloads: undefined }, "workloads"],
  ["R21", { workloads: [] }, "workloads"],
  ["R21", { workloads: [workload, workload] }, "workloads[1]"],
  ["R21", { workloads: [{ service: "a" }] }, "workloads[0].container"],
  [
    "R22",
    { endpoints: [{ ...endpoint, service: "other" }] },
    "endpoints[0].service",
  ],
  [
    "R22",
    { endpoints: [{ ...endpoint, address: undefined }] },
    "endpoints[0].address",
  ],
  [
    "R22",
    { endpoints: [{ ...endpoint, address: "a\nb" }] },
    "endpoints[0].address",
  ],
  [
    "R22",
    { endpoints: [{ ...endpoint, address: "a".repeat(4097) }] },
    "endpoints[0].address",
  ],
  ["R22", { endpoints: [endpoint, { ...endpoint, api: "x" }] }, "endpoints[1]"],
  ["R23", withOperations({}), "authority.bindings[0].operations"],
  [
    "R23",
    withOperations({ invoke: [] }),
    "authority.bindings[0].operations.invoke",
  ],
  [
    "R23",
    withOperations({ admin: ["a:b"] }),
    "authority.bindings[0].operations.admin",
  ],
  [
    "R23",
    withOperations({ invoke: ["a:b"] }, { audience: undefined }),
    "authority.bindings[0].audience",
  ],
  [
    "R23",
    authority({
      bindings: [1, 2].map(() => ({
        id: "db",
        audience: "db",
        operations: { invoke: ["a:b"] },
      })),
    }),
    "authority.bindings[1]",
  ],
  ...["modelservice", ":x", "a:", "a:b:c", "a b:c"].map(
    (scope): [string, Fields, string] => [
      "R24",
      withOperations({ invoke: [scope] }),
      "authority.bindings[0].operations.invoke[0]",
    ],
  ),
  [
    "R24",
    withOperations({ invoke: ["a:b", "a:b"] }),
    "authority.bindings[0].operations.invoke[1]",
  ],
  ...["queues", "namespaces", "resource_kinds"].flatMap(
    (name): [string, Fields, string][] => [
      ["R25", authority({ [name]: ["a", "a"] }), `authority.${name}[1]`],
      ...["a b", "", "a\nb"].map((item): [string, Fields, string] => [
        "R25",
        authority({ [name]: [item] }),
        `authority.${name}[0]`,
      ]),
    ],
  ),
  ["R26", authority({ principal: "p" }), "authority.principal"],
  ["R30", { frontend: { ...frontend, order: undefined } }, "frontend.order"],
  ["R30", { frontend: { ...frontend, order: "=0x0a" } }, "frontend.order"],
  ["R30", { frontend: { ...frontend, order: "=-0" } }, "frontend.order"],
  [
    "R30",
    { frontend: { ...frontend, order: "=9223372036854775808" } },
    "frontend.order",
  ],
  [
    "R30",
    { frontend: { ...frontend, host_contract: 0 } },
    "frontend.host_contract",
  ],
  ["R30", { frontend: { ...frontend, title: "a\nb" } }, "frontend.title"],
  [
    "R30",
    { frontend: { ...frontend, title: "a".repeat(1025) } },
    "frontend.title",
  ],
  [
    "R30",
    { frontend: { ...frontend, payload: { ...payload, digest: "md5:x" } } },
    "frontend.payload.digest",
  ],
  [
    "R30",
    { frontend: { ...frontend, payload: { ...payload, artifact: "/a" } } },
    "frontend.payload.artifact",
  ],
  [
    "R30",
    {
      frontend: {
        ...frontend,
        payload: { ...payload, media_type: "text/html;a=b" },
      },
    },
    "frontend.payload.media_type",
  ],
  [
    "R30",
    { frontend: { ...frontend, surfaces: [surface, surface] } },
    "frontend.surfaces[1]",
  ],
  [
    "R30",
    {
      frontend: {
        ...frontend,
        surfaces: [{ ...surface, module: "//evil/m.js" }],
      },
    },
    "frontend.surfaces[0].module",
  ],
  [
    "R30",
    { frontend: { ...frontend, surfaces: [{ ...surface, applies: "never" }] } },
    "frontend.surfaces[0].applies",
  ],
  [
    "R30",
    {
      frontend: {
        ...frontend,
        surfaces: [{ ...surface, applies: { tagged: [] } }],
      },
    },
    "frontend.surfaces[0].applies.tagged",
  ],
  [
    "R30",
    {
      frontend: { ...frontend, surfaces: [{ ...surface, events: ["a", "a"] }] },
    },
    "frontend.surfaces[0].events[1]",
  ],
  [
    "R30",
    {
      frontend: {
        ...frontend,
        surfaces: Array.from({ length: 65 }, (_, i) => ({
          ...surface,
          id: `a${i}`,
        })),
      },
    },
    "frontend.surfaces",
  ],
  [
    "R30",
    {
      frontend: {
        ...frontend,
        surfaces: Array.from({ length: 64 }, (_, i) => ({
          ...surface,
          id: `a${i}`,
          module: `/${"a".repeat(2_000)}`,
        })),
      },
    },
    "frontend",
  ],
  [
    "R31",
    { kind: "solution", group: { ...group, order: undefined } },
    "group.order",
  ],
  ["R31", { kind: "solution", group: { ...group, id: "a b" } }, "group.id"],
  ["kind", { kind: "service" }, "kind"],
  ["removed", { removed: "true" }, "removed"],
  [
    "edge",
    authority({ edge_dependencies: [{ module: "a" }] }),
    "authority.edge_dependencies[0].presence",
  ],
];

const accepted: [id: string, change: Fields][] = [
  ["R0", sample],
  ["R2", { kind: "solution", group }],
  ["R16", { binding: "a".repeat(128) }],
  ["R17", { alias: "codefly.admin" }],
  ["R18", { host: { coordinate: "obin/local/dev", domain: "obin/x" } }],
  ["R19", { release: { ...release, version: "1.0.0-rc.1+b5" } }],
  ["R24", withOperations({ invoke: ["a:B"] })],
  ["R25", authority({ queues: ["é", "\u0085"] })],
  ["R26", authority({ principal: "principal:operator" })],
  ["R28", authority({ installation_role: "weird role" })],
  [
    "R33",
    authority({
      queues: Array.from({ length: 20_000 }, (_, i) => `queue-${i}`),
    }),
  ],
];

describe("admission/signed-manifests/read-manifest", () => {
  it.each(refused)("[%s] refuses %j, naming the field", (...row) => {
    const [, change, path] = row;
    const { code, message } = refusalOf({ ...wiki, ...change });

    expect(code).toBe("invalid");
    expect(message).toMatch(/^[^\n]*$/u);
    expect(
      message.startsWith(path) || message.startsWith(`unknown field ${path}`),
    ).toBe(true);
  });

  it.each(accepted)("[%s] accepts a valid variant: %#", (...row) => {
    expect(() => read({ ...wiki, ...row[1] })).not.toThrow();
  });

  it.each([
    "codefly/solution-host-binding/v1",
    "codefly/solution-authority/v9",
    "codefly/endpoint-delivery/v2",
  ])("[R3] explains how to migrate from the replaced schema %s", (schema) => {
    expect(refusalOf({ schema, anything: 1 })).toEqual({
      code: "schema",
      message: `the schema is "${schema}", it was replaced: re-render it with a current Codefly CLI`,
    });
  });

  it.each(["codefly/module-manifest/v2", undefined, "x", 7])(
    "[R4, R29] reports the schema %s before any other error",
    (schema) => {
      const { code, message } = refusalOf({ ...wiki, schema, unknown: null });

      expect(code).toBe("schema");
      expect(message).toMatch(/expected "codefly\/module-manifest\/v1"$/u);
    },
  );

  it.each([
    ["R6", text.replace("{", '{"alias":"x",'), 'duplicate key "alias"'],
    [
      "R6",
      text.replace('"alias"', '&k "alias"').replace(/\}$/u, ",*k : b}"),
      'duplicate key "alias"',
    ],
    ["R7", text.replace("{", "{<<: {alias: x},"), "merge key"],
    [
      "R7",
      text.replace('"host":{', '"host":{<<: {domain: x},'),
      "host: the merge key",
    ],
    ["R8", text.replace("{", "{authority: ,"), "authority is null"],
    ["R8", text.replace("{", "{group: ~,"), "group is null"],
    ["R8", text.replace("{", "{~: a,"), "null"],
    ["R12", `${text}\n---\n${text}`, "expected one document"],
    ["R12", `${text} x`, "line 1"],
    ["R13", text.replace("{", "{!!binary YWxpYXM=: a,"), "tag"],
    ["R13", text.replace("{", "{7: a,"), "expected strings as keys"],
    ["R33", `${text}${" ".repeat(1024 * 1024)}`, "1 MiB"],
    ["R34", "[]", "expected an object"],
    ["R34", "a: b: c", "line 1"],
    ["R34", "", "empty"],
    [
      "boolean",
      text.replace("{", "{removed: True,"),
      "removed: expected true or false",
    ],
  ])(
    "[%s] refuses malformed YAML that a lenient parser might accept: %#",
    (_id, document, want) => {
      const { code, message } = refusalOf(document);

      expect(code).toBe("invalid");
      expect(message).toContain(want);
    },
  );

  it("reports when a module manifest and a signed manifest are mixed up", () => {
    expect(refusalOf("abi: 1\nname: greeter")).toEqual({
      code: "schema",
      message: expect.stringContaining(
        "module's own manifest (wasmfn.yaml)",
      ) as string,
    });
    const other = readModuleManifest("file", bytesOf(wiki));
    expect(other).toEqual({
      kind: "error",
      message: expect.stringContaining("signed module manifest") as string,
    });
  });

  it("[R35] refuses invalid UTF-8", () => {
    expect(() => readSignedManifest(Buffer.from([0x7b, 0xff]))).toThrow(
      "it is not UTF-8",
    );
  });

  it("[R14] refuses an alias bomb without expanding it", () => {
    const levels = Array.from({ length: 12 }, (_, level) => {
      const items = level === 0 ? "x" : `*a${level - 1}`;
      return `a${level}: &a${level} [${Array<string>(10).fill(items).join()}]`;
    });

    const { message } = refusalOf(
      `schema: codefly/module-manifest/v1\n${levels.join("\n")}`,
    );

    expect(message).toBe(
      "its aliases expand to more values than a document can hold",
    );
  });

  it.each([
    ["workloads", { workloads: [workload] }],
    ["endpoints", { endpoints: [endpoint] }],
    ["authority", authority({})],
    ["frontend", { frontend }],
    ["group", { group, kind: "solution" }],
  ])("[R27] refuses a withdrawal with %s", (name, change) => {
    expect(refusalOf({ ...withdrawn, ...change }).message).toBe(
      `${name}: a withdrawal (removed: true) has its identity and nothing else`,
    );
  });

  it("[R27] accepts a withdrawal that has only identity fields", () => {
    expect(read(withdrawn)).toMatchObject({ removed: true, workloads: [] });
    expect(refusalOf({ ...withdrawn, alias: undefined }).message).toBe(
      "alias is required",
    );
  });

  it("[R32] reads a frontend file by the same rules, but refuses a payload", () => {
    const readFile = (fields: Fields) => readFrontendFile(bytesOf(fields));

    expect(readFile(frontend)).toMatchObject({ title: "Wiki", order: 10n });
    expect(() => readFile({ ...frontend, payload })).toThrow(
      "payload: a frontend file has none",
    );
    expect(() => readFile({ ...frontend, order: undefined })).toThrow(
      "order is required",
    );
  });

  it("throws only PresenceError for any mutated document", () => {
    const snippets = [
      "{",
      "}",
      "[",
      "]",
      ": ",
      "- ",
      "\n",
      " ",
      "&a ",
      "*a",
      "!!",
      "|",
      '"',
      "'",
      "#",
      "?",
      "~",
      "7",
      ",",
    ];
    const document = fc
      .tuple(fc.nat(text.length), fc.constantFrom(...snippets), fc.nat(20))
      .map(
        ([at, snippet, cut]) =>
          text.slice(0, at) + snippet + text.slice(at + cut),
      );
    fc.assert(
      fc.property(document, (written) => {
        try {
          readSignedManifest(Buffer.from(written));
        } catch (thrown) {
          expect(thrown).toBeInstanceOf(PresenceError);
        }
      }),
      { numRuns: 1_000, seed: 14 },
    );
  });
});
