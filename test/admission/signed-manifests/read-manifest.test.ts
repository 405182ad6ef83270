import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  readFrontendFile,
  readSignedManifest,
} from "../../../src/admission/signed-manifests/read-manifest.js";
import { readModuleManifest } from "../../../src/admission/manifest/read-manifest.js";
import { PresenceError } from "../../../src/admission/signed-manifests/error.js";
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

type Refusal = [id: string, name: string, change: Fields, path: string];

const refused: Refusal[] = [
  [
    "R1",
    "a workload with a spiffe_id",
    { workloads: [{ ...workload, spiffe_id: "spiffe://a/b" }], group },
    "workloads[0].spiffe_id",
  ],
  ["R2", "a group on a module", { group }, "group"],
  [
    "R5",
    "the unknown field approved_builds",
    { approved_builds: [] },
    "approved_builds",
  ],
  ["R5", "the unknown field public_key", { public_key: "x" }, "public_key"],
  ["R5", "a field named __proto__", { ["__proto__"]: {} }, "__proto__"],
  [
    "R5",
    "an unknown field in host",
    { host: { ...host, component: "x" } },
    "host.component",
  ],
  ["R8", "a null authority", { authority: null }, "authority"],
  ["R8", "a null group", { group: null }, "group"],
  [
    "R8",
    "a null queue",
    authority({ queues: ["a", null] }),
    "authority.queues[1]",
  ],
  ...["7.0", "7.5", "7e0", "18446744073709551616", "0", "-1"].map(
    (generation): Refusal => [
      "R9",
      `the generation ${generation}`,
      { generation: `=${generation}` },
      "generation",
    ],
  ),
  ["R10", "a quoted generation", { generation: "7" }, "generation"],
  ...["0x7", "007", "+7", "1_0"].map((generation): Refusal => [
    "R11",
    `the generation ${generation}`,
    { generation: `=${generation}` },
    "generation",
  ]),
  ...["base", "a", "wiki-", "acme local", "acme/wiki", "a".repeat(129)].map(
    (binding): Refusal => [
      "R16",
      `the binding "${binding}"`,
      { binding },
      "binding",
    ],
  ),
  ...["wiki/admin", "Wiki", "a--b", ""].map((alias): Refusal => [
    "R17",
    `the alias "${alias}"`,
    { alias },
    "alias",
  ]),
  ...["obin//dev", "Obin", "/a", ""].map((coordinate): Refusal => [
    "R18",
    `the host coordinate "${coordinate}"`,
    { host: { ...host, coordinate } },
    "host.coordinate",
  ]),
  [
    "R18",
    "a host without a domain",
    { host: { coordinate: "a" } },
    "host.domain",
  ],
  ...["1.0", "v1.0.0", "01.0.0", ">=1.0.0", "^0.1.0", " 1.0.0"].map(
    (version): Refusal => [
      "R19",
      `the version "${version}"`,
      { release: { ...release, version } },
      "release.version",
    ],
  ),
  [
    "R20",
    "a publisher with a slash",
    { release: { ...release, publisher: "obin/crm" } },
    "release.publisher",
  ],
  [
    "R21",
    "a manifest without workloads",
    { workloads: undefined },
    "workloads",
  ],
  ["R21", "an empty list of workloads", { workloads: [] }, "workloads"],
  [
    "R21",
    "a duplicate workload",
    { workloads: [workload, workload] },
    "workloads[1]",
  ],
  [
    "R21",
    "a workload without a container",
    { workloads: [{ service: "a" }] },
    "workloads[0].container",
  ],
  [
    "R22",
    "an endpoint whose service is not a workload",
    { endpoints: [{ ...endpoint, service: "other" }] },
    "endpoints[0].service",
  ],
  [
    "R22",
    "an endpoint without an address",
    { endpoints: [{ ...endpoint, address: undefined }] },
    "endpoints[0].address",
  ],
  [
    "R22",
    "an address with a newline",
    { endpoints: [{ ...endpoint, address: "a\nb" }] },
    "endpoints[0].address",
  ],
  [
    "R22",
    "an address longer than 4096 characters",
    { endpoints: [{ ...endpoint, address: "a".repeat(4097) }] },
    "endpoints[0].address",
  ],
  [
    "R22",
    "a duplicate endpoint",
    { endpoints: [endpoint, { ...endpoint, api: "x" }] },
    "endpoints[1]",
  ],
  [
    "R23",
    "a binding without operations",
    withOperations({}),
    "authority.bindings[0].operations",
  ],
  [
    "R23",
    "an operation without scopes",
    withOperations({ invoke: [] }),
    "authority.bindings[0].operations.invoke",
  ],
  [
    "R23",
    "an unknown operation",
    withOperations({ admin: ["a:b"] }),
    "authority.bindings[0].operations.admin",
  ],
  [
    "R23",
    "a binding without an audience",
    withOperations({ invoke: ["a:b"] }, { audience: undefined }),
    "authority.bindings[0].audience",
  ],
  [
    "R23",
    "a duplicate binding ID",
    authority({
      bindings: [1, 2].map(() => ({
        id: "db",
        audience: "db",
        operations: { invoke: ["a:b"] },
      })),
    }),
    "authority.bindings[1]",
  ],
  ...["modelservice", ":x", "a:", "a:b:c", "a b:c"].map((scope): Refusal => [
    "R24",
    `the scope "${scope}"`,
    withOperations({ invoke: [scope] }),
    "authority.bindings[0].operations.invoke[0]",
  ]),
  [
    "R24",
    "a duplicate scope",
    withOperations({ invoke: ["a:b", "a:b"] }),
    "authority.bindings[0].operations.invoke[1]",
  ],
  ...["queues", "namespaces", "resource_kinds"].flatMap((name): Refusal[] => [
    [
      "R25",
      `a duplicate entry in ${name}`,
      authority({ [name]: ["a", "a"] }),
      `authority.${name}[1]`,
    ],
    ...["a b", "", "a\nb"].map((item): Refusal => [
      "R25",
      `the entry ${JSON.stringify(item)} in ${name}`,
      authority({ [name]: [item] }),
      `authority.${name}[0]`,
    ]),
  ]),
  [
    "R26",
    "a one-character principal",
    authority({ principal: "p" }),
    "authority.principal",
  ],
  [
    "R30",
    "a frontend without an order",
    { frontend: { ...frontend, order: undefined } },
    "frontend.order",
  ],
  [
    "R30",
    "a hexadecimal frontend order",
    { frontend: { ...frontend, order: "=0x0a" } },
    "frontend.order",
  ],
  [
    "R30",
    "a frontend order of -0",
    { frontend: { ...frontend, order: "=-0" } },
    "frontend.order",
  ],
  [
    "R30",
    "a frontend order above the int64 range",
    { frontend: { ...frontend, order: "=9223372036854775808" } },
    "frontend.order",
  ],
  [
    "R30",
    "a host_contract of 0",
    { frontend: { ...frontend, host_contract: 0 } },
    "frontend.host_contract",
  ],
  [
    "R30",
    "a title with a newline",
    { frontend: { ...frontend, title: "a\nb" } },
    "frontend.title",
  ],
  [
    "R30",
    "a title longer than 1024 characters",
    { frontend: { ...frontend, title: "a".repeat(1025) } },
    "frontend.title",
  ],
  [
    "R30",
    "an MD5 payload digest",
    { frontend: { ...frontend, payload: { ...payload, digest: "md5:x" } } },
    "frontend.payload.digest",
  ],
  [
    "R30",
    "a payload artifact with a leading slash",
    { frontend: { ...frontend, payload: { ...payload, artifact: "/a" } } },
    "frontend.payload.artifact",
  ],
  [
    "R30",
    "a media type with a parameter",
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
    "a duplicate surface",
    { frontend: { ...frontend, surfaces: [surface, surface] } },
    "frontend.surfaces[1]",
  ],
  [
    "R30",
    "a protocol-relative URL as a surface module",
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
    "an unknown applies value",
    { frontend: { ...frontend, surfaces: [{ ...surface, applies: "never" }] } },
    "frontend.surfaces[0].applies",
  ],
  [
    "R30",
    "an empty list of tags",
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
    "a duplicate surface event",
    {
      frontend: { ...frontend, surfaces: [{ ...surface, events: ["a", "a"] }] },
    },
    "frontend.surfaces[0].events[1]",
  ],
  [
    "R30",
    "65 surfaces",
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
    "an oversized frontend",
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
    "a group without an order",
    { kind: "solution", group: { ...group, order: undefined } },
    "group.order",
  ],
  [
    "R31",
    "a group ID with a space",
    { kind: "solution", group: { ...group, id: "a b" } },
    "group.id",
  ],
  ["kind", "an unknown kind", { kind: "service" }, "kind"],
  ["removed", "a quoted boolean in removed", { removed: "true" }, "removed"],
  [
    "edge",
    "an edge dependency without presence",
    authority({ edge_dependencies: [{ module: "a" }] }),
    "authority.edge_dependencies[0].presence",
  ],
];

const accepted: [id: string, name: string, change: Fields][] = [
  ["R0", "the specification's sample document", sample],
  ["R2", "a group on a solution", { kind: "solution", group }],
  ["R16", "a 128-character binding", { binding: "a".repeat(128) }],
  ["R17", "an alias with a dot", { alias: "codefly.admin" }],
  [
    "R18",
    "a domain with a slash",
    { host: { coordinate: "obin/local/dev", domain: "obin/x" } },
  ],
  [
    "R19",
    "a version with pre-release and build metadata",
    { release: { ...release, version: "1.0.0-rc.1+b5" } },
  ],
  [
    "R24",
    "a scope with an upper-case letter",
    withOperations({ invoke: ["a:B"] }),
  ],
  ["R25", "non-ASCII queue names", authority({ queues: ["é", "\u0085"] })],
  [
    "R26",
    "a principal with a colon",
    authority({ principal: "principal:operator" }),
  ],
  [
    "R28",
    "an installation_role with a space",
    authority({ installation_role: "weird role" }),
  ],
  [
    "R33",
    "20,000 queues",
    authority({
      queues: Array.from({ length: 20_000 }, (_, i) => `queue-${i}`),
    }),
  ],
];

describe("admission/signed-manifests/read-manifest", () => {
  it.each(refused)("[%s] refuses %s, and names the field", (...row) => {
    const [, , change, path] = row;
    const { code, message } = refusalOf({ ...wiki, ...change });

    expect(code).toBe("invalid");
    expect(message).toMatch(/^[^\n]*$/u);
    expect(
      message.startsWith(path) || message.startsWith(`unknown field ${path}`),
    ).toBe(true);
  });

  it.each(accepted)("[%s] accepts %s", (...row) => {
    expect(() => read({ ...wiki, ...row[2] })).not.toThrow();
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
    "[R4, R29] reports the unsupported schema %j before any other error",
    (schema) => {
      const { code, message } = refusalOf({ ...wiki, schema, unknown: null });

      expect(code).toBe("schema");
      expect(message).toMatch(/expected "codefly\/module-manifest\/v1"$/u);
    },
  );

  it.each([
    [
      "R6",
      "a duplicate key",
      text.replace("{", '{"alias":"x",'),
      'duplicate key "alias"',
    ],
    [
      "R6",
      "a duplicate key written as a YAML alias",
      text.replace('"alias"', '&k "alias"').replace(/\}$/u, ",*k : b}"),
      'duplicate key "alias"',
    ],
    [
      "R7",
      "a top-level merge key",
      text.replace("{", "{<<: {alias: x},"),
      "merge key",
    ],
    [
      "R7",
      "a nested merge key",
      text.replace('"host":{', '"host":{<<: {domain: x},'),
      "host: the merge key",
    ],
    [
      "R8",
      "a key without a value",
      text.replace("{", "{authority: ,"),
      "authority is null",
    ],
    ["R8", "~ as a value", text.replace("{", "{group: ~,"), "group is null"],
    ["R8", "~ as a key", text.replace("{", "{~: a,"), "null"],
    [
      "R12",
      "two YAML documents",
      `${text}\n---\n${text}`,
      "expected one document",
    ],
    ["R12", "text after the document", `${text} x`, "line 1"],
    [
      "R13",
      "a !!binary key",
      text.replace("{", "{!!binary YWxpYXM=: a,"),
      "tag",
    ],
    [
      "R13",
      "a number as a key",
      text.replace("{", "{7: a,"),
      "expected strings as keys",
    ],
    [
      "R33",
      "a file larger than 1 MiB",
      `${text}${" ".repeat(1024 * 1024)}`,
      "1 MiB",
    ],
    ["R34", "a list as the document root", "[]", "expected an object"],
    ["R34", "invalid YAML syntax", "a: b: c", "line 1"],
    ["R34", "an empty file", "", "empty"],
    [
      "boolean",
      "True as a boolean",
      text.replace("{", "{removed: True,"),
      "removed: expected true or false",
    ],
  ])("[%s] refuses %s", (_id, _name, document, want) => {
    const { code, message } = refusalOf(document);

    expect(code).toBe("invalid");
    expect(message).toContain(want);
  });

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

  it("throws only PresenceError for any mutated document", async () => {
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
    await fc.assert(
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

  it.each([
    [{ host: "prod" }, "host: expected an object"],
    [{ endpoints: "run" }, "endpoints: expected a list"],
    [{ binding: true }, "binding: expected a string"],
    [{ binding: "\ud800" }, "half of a surrogate pair"],
    [
      { frontend: { ...frontend, surfaces: [{ ...surface, applies: 1 }] } },
      "expected always, or an object",
    ],
  ])("names the expected type for %j", (fields, want) => {
    const bytes = Buffer.from(JSON.stringify({ ...wiki, ...fields }));

    expect(() => readSignedManifest(bytes)).toThrow(want);
  });
});
