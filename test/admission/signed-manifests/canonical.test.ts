import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  canonicalBytes,
  digestOf,
} from "../../../src/admission/signed-manifests/canonical.js";
import { readSignedManifest } from "../../../src/admission/signed-manifests/read-manifest.js";
import { bytesOf, type Fields, read, wiki, withdrawn } from "./documents.js";

const digestOfFields = (fields: Fields) =>
  digestOf(canonicalBytes(read(fields)));

const full = {
  ...wiki,
  frontend: {
    title: "Wiki",
    order: 10,
    exposed_module: "./Page",
    host_contract: 1,
    payload: {
      artifact: "wiki-frontend",
      digest: `sha256:${"ab".repeat(32)}`,
      media_type: "application/gzip",
    },
  },
  workloads: [
    { service: "backend", container: "backend" },
    { service: "worker", container: "worker" },
  ],
  endpoints: [
    {
      name: "grpc",
      service: "backend",
      api: "grpc",
      address: "localhost:5124",
    },
    {
      name: "rest",
      service: "backend",
      api: "rest",
      address: "http://localhost:5123",
    },
    {
      name: "admin",
      service: "worker",
      api: "http",
      address: "http://localhost:5125",
    },
  ],
  authority: {
    principal: "wiki",
    bindings: [
      {
        id: "audit",
        audience: "auditservice",
        operations: { lookup: ["audit.events:read"] },
      },
      {
        id: "model",
        audience: "modelservice",
        operations: {
          headless: [
            "modelservice.profiles:invoke",
            "modelservice.profiles:read",
          ],
          invoke: ["modelservice.profiles:invoke"],
        },
      },
    ],
    queues: ["wiki.index", "wiki.reindex"],
    namespaces: ["wiki"],
    resource_kinds: ["wiki.pages", "wiki.spaces"],
  },
};

/** Reverses every list and key order, recursively. */
function reversed(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(reversed).reverse();
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).reverse();
  return Object.fromEntries(entries.map(([name, v]) => [name, reversed(v)]));
}

const dependencies = [
  { module: "zeta", presence: "required" },
  { module: "alpha", presence: "optional" },
];
const frontend = {
  title: "Wiki",
  order: 10,
  exposed_module: "./Page",
  host_contract: 1,
};
const always = { applies: "always", contract: 1 };

const vectors: [
  id: string,
  name: string,
  fields: Fields,
  bytes: number,
  sha256: string,
][] = [
  [
    "C1",
    "a minimal manifest",
    wiki,
    289,
    "9e0b18a7e76c057aece936e7f1166b26c72157f1c1b3d4cd7b8d02cac006a71e",
  ],
  [
    "C2",
    "a manifest with a frontend, endpoints and authority",
    full,
    1235,
    "50c2051e49911d33416c1b7dd0fa3a4caf767d735bb8f7942f9ac658be2ef35e",
  ],
  [
    "C3",
    "a manifest with reversed lists and keys",
    reversed(full) as Fields,
    1235,
    "50c2051e49911d33416c1b7dd0fa3a4caf767d735bb8f7942f9ac658be2ef35e",
  ],
  [
    "C4",
    "a withdrawal",
    withdrawn,
    246,
    "1b38d20dae5ea553cccbf7ddfc6e1879b5fff058a6d7ad693b3cda0e7f153558",
  ],
  [
    "C5",
    "edge dependencies",
    {
      ...wiki,
      authority: {
        principal: "wiki",
        installation_role: "none",
        edge_dependencies: dependencies,
      },
    },
    452,
    "bd7fefd66b387e6f93470a72853269809f70191639acb55871744656e6906a6a",
  ],
  [
    "C5b",
    "edge dependencies in reverse order",
    {
      ...wiki,
      authority: {
        principal: "wiki",
        installation_role: "none",
        edge_dependencies: dependencies.toReversed(),
      },
    },
    452,
    "8df53b08f92c584a781e70fb2c570def3346c9c01f91c424b0dd683783a27171",
  ],
  [
    "C6",
    "a title with HTML and non-ASCII characters",
    { ...wiki, frontend: { ...frontend, title: 'Wiki <b> & "é" \u2028 end' } },
    411,
    "105156bfc796a4fe3fb90f64b488a2c9675c8ca16433d454817d50549ec107bc",
  ],
  [
    "C7",
    "the maximum generation",
    { ...wiki, generation: "=18446744073709551615" },
    308,
    "4b22bca7ad80d38f088895b83b326cc33973ed6a03cb1ab5e812a811d6034b05",
  ],
  [
    "C7b",
    "a generation above 2^53",
    { ...wiki, generation: "=9007199254740993" },
    304,
    "b564d46ce3e6a6f446a940a0f64de13595839b8d7ccf870ca2f2ba241c4619ca",
  ],
  [
    "C8",
    "empty authority fields",
    {
      ...wiki,
      authority: {
        principal: "wiki",
        bindings: [],
        queues: [],
        namespaces: [],
        resource_kinds: [],
        installation_role: "",
        edge_dependencies: [],
      },
    },
    322,
    "f2a7da14d9e22358cc4080975469755efbafe972ee201f1a0c876b5bc0dff04c",
  ],
  [
    "C9",
    "non-ASCII queue names",
    {
      ...wiki,
      authority: { principal: "wiki", queues: ["😀", "｡", "z", "é"] },
    },
    355,
    "70cbc291a1e614bac25bcaf83b0840dcd16efab559a75f08730b6dd1920bb189",
  ],
  [
    "C10",
    "a solution with a group",
    {
      ...wiki,
      kind: "solution",
      group: { id: "knowledge", title: "Knowledge", order: 1 },
    },
    348,
    "18416897fd4c42090fa2e07eba2155af8c75ca68bf4b30b58a00a9bf81b8229e",
  ],
  [
    "C11",
    "a wasm endpoint with an egress binding",
    {
      ...wiki,
      workloads: [{ service: "greeter", container: "greeter" }],
      endpoints: [
        {
          name: "run",
          service: "greeter",
          api: "wasm",
          address: "oci://ghcr.io/example-org/greeter",
        },
      ],
      authority: {
        principal: "wiki",
        bindings: [
          {
            id: "egress-api",
            audience: "api.example.com",
            operations: { headless: ["egress.http:get"] },
          },
        ],
      },
    },
    538,
    "286488b5b0d16b8373778aedf90ceb5f21e5a64ead421eacdc1c19880c54b3d0",
  ],
  [
    "C12",
    "a renamed container",
    { ...wiki, workloads: [{ service: "backend", container: "backend2" }] },
    290,
    "3e02062416ca35fe14fae387676dbd23398e77ec1a6824a36a1cc8d4874291ff",
  ],
  [
    "C13",
    "frontend surfaces",
    {
      ...wiki,
      frontend: {
        ...frontend,
        order: -1,
        surfaces: [
          {
            id: "side",
            client: "editor",
            title: "Side",
            module: "/side.js",
            contract: 1,
            applies: { tagged: ["z", "a"] },
            events: ["wiki.saved", "wiki.opened"],
          },
          {
            ...always,
            id: "bar",
            client: "editor",
            title: "Bar",
            module: "/bar.js",
            contract: 2,
          },
          {
            ...always,
            id: "zoom",
            client: "desk",
            title: "Zoom",
            description: "Closer",
            module: "/zoom.js",
          },
        ],
      },
    },
    750,
    "6f4f809023bbef7c3c3c49eedb86028f00931cfde10f6adde2c349a14b39d758",
  ],
  // Output of Codefly's own library.
  [
    "C14",
    "a manifest that Codefly's library wrote",
    {
      ...wiki,
      frontend: {
        ...frontend,
        payload: {
          artifact: "wiki-frontend",
          digest: `sha256:${"0".repeat(63)}1`,
          media_type: "application/gzip",
        },
      },
      workloads: [
        { service: "backend", container: "backend" },
        { service: "indexer", container: "indexer" },
      ],
      endpoints: [
        {
          name: "rest",
          service: "backend",
          api: "rest",
          address: "http://localhost:5123",
        },
        {
          name: "grpc",
          service: "indexer",
          api: "grpc",
          address: "localhost:5124",
        },
      ],
      authority: {
        principal: "wiki",
        bindings: [
          {
            id: "model",
            audience: "modelservice",
            operations: {
              invoke: [
                "modelservice.profiles:invoke",
                "modelservice.profiles:read",
              ],
              headless: ["modelservice.profiles:invoke"],
            },
          },
        ],
        queues: ["wiki.index"],
        namespaces: ["wiki"],
        resource_kinds: ["wiki.pages"],
      },
    },
    1038,
    "281220b90bad1ea01d81b5f3399897d71c886338542d07351563a56e74fb90fb",
  ],
];

describe("admission/signed-manifests/canonical", () => {
  it.each(vectors)(
    "[%s] produces the reference length and digest for %s",
    (...vector) => {
      const [, , fields, length, sha256] = vector;
      const bytes = canonicalBytes(read(fields));

      expect(bytes.length).toBe(length);
      expect(digestOf(bytes)).toBe(`sha256:${sha256}`);
      // The canonical bytes parse back to the same manifest.
      expect(canonicalBytes(readSignedManifest(bytes))).toEqual(bytes);
    },
  );

  it("[R15] expands a YAML alias before encoding", () => {
    const text = bytesOf(wiki)
      .toString()
      .replace('"domain":"obin"', '"domain":&o "obin"')
      .replace('"publisher":"obin"', '"publisher":*o ');

    const manifest = readSignedManifest(Buffer.from(text));

    expect(digestOf(canonicalBytes(manifest))).toBe(digestOfFields(wiki));
  });

  it("round-trips arbitrary strings, regardless of list order", async () => {
    const text = fc
      .string({ unit: "binary", minLength: 1 })
      .filter((value) => !/[\p{Cc}\p{Cs} ]/u.test(value));
    await fc.assert(
      fc.property(fc.uniqueArray(text, { maxLength: 8 }), (queues) => {
        const authority = { principal: "wiki", queues };
        const bytes = canonicalBytes(read({ ...wiki, authority }));
        const other = { principal: "wiki", queues: queues.toReversed() };

        expect(canonicalBytes(readSignedManifest(bytes))).toEqual(bytes);
        expect(canonicalBytes(read({ ...wiki, authority: other }))).toEqual(
          bytes,
        );
      }),
      { numRuns: 200, seed: 14 },
    );
  });
});
