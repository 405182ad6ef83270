/** Series of distinct module manifests for one module. */
import { stringify } from "yaml";

import { digestOf } from "../../registry.js";
import type { Json } from "../../request.js";
import { INTEGER_KEY } from "../inflate.js";
import { json, type SweepRegistry } from "../registry.js";
import { treeOf } from "../tree.js";
import { distinctSeries } from "./distinct.js";
import { plainModule } from "./guest.js";
import type { Series } from "./series.js";
import { stepRequest } from "./step.js";

interface Manifests {
  readonly name: string;
  readonly count: number;
  /** The fields besides `abi`. */
  readonly fields: Readonly<Record<string, Json>>;
  /** Each manifest validates this config. Default: one short key. */
  readonly config?: Json;
  /** Also sends the manifests as YAML, whose parser builds other strings and objects. */
  readonly hasYamlForm?: boolean;
}

/** The cache holds 256 manifests, and 2 MiB of them. */
const SMALL_MANIFESTS = 256;
const LARGE_MANIFESTS = 64;

function times<T>(count: number, item: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => item(at));
}

function withSchema(schema: Json): Record<string, Json> {
  return { config: { schema } };
}

/** A schema that tests each key of the config against patterns that never match. */
function withPatterns(count: number, start: string): Record<string, Json> {
  const anyOf = times(count, (at) => ({
    pattern: start + String.fromCodePoint(0x4e00 + at),
  }));
  return withSchema({ propertyNames: { not: { anyOf } } });
}

/** Nearly every run of nine letters in this key is new, and so is a new state of a DFA. */
const IRREGULAR_KEY = times(23, (at) =>
  ((at * 167 + 91) % 512).toString(2).padStart(9, "0"),
)
  .join("")
  .replaceAll("0", "a")
  .replaceAll("1", "b");

const MANIFESTS: readonly Manifests[] = [
  {
    name: "many patterns",
    count: SMALL_MANIFESTS,
    fields: withPatterns(450, ""),
  },
  {
    name: "Unicode classes",
    count: SMALL_MANIFESTS / 2,
    fields: withPatterns(110, "\\pL\\pL"),
  },
  {
    name: "one long pattern of Unicode classes",
    count: SMALL_MANIFESTS / 2,
    fields: withPatterns(1, "\\pL".repeat(270)),
  },
  {
    name: "large repetitions",
    count: SMALL_MANIFESTS,
    fields: withPatterns(2, "a{900}"),
  },
  {
    name: "patterns whose DFAs the config fills",
    count: SMALL_MANIFESTS / 2,
    fields: withPatterns(110, "a.{8}"),
    config: { [IRREGULAR_KEY]: true },
  },
  {
    name: "many subschemas",
    count: LARGE_MANIFESTS,
    fields: withSchema({ allOf: times(6_000, () => ({})) }),
    hasYamlForm: true,
  },
  {
    name: "subschemas under a long key",
    count: LARGE_MANIFESTS,
    fields: withSchema({
      properties: {
        ["\u4e16".repeat(900)]: { allOf: times(15_000, () => ({})) },
      },
    }),
  },
  {
    name: "many references and identifiers",
    count: LARGE_MANIFESTS,
    fields: withSchema({
      $id: `https://example.org/${"a".repeat(950)}/`,
      $defs: Object.fromEntries(
        times(1_400, (at) => [`d${at}`, { $id: `d${at}` }]),
      ),
      allOf: times(1_400, (at) => ({ $ref: `d${at}` })),
    }),
  },
  {
    name: "a large enum",
    count: LARGE_MANIFESTS,
    fields: withSchema({ not: { enum: times(4_000, (at) => [at]) } }),
    hasYamlForm: true,
  },
  {
    name: "integer keys",
    count: LARGE_MANIFESTS / 2,
    fields: withSchema({
      not: { enum: times(2_000, (at) => ({ [INTEGER_KEY]: at })) },
    }),
    hasYamlForm: true,
  },
  {
    name: "many egress rules",
    count: LARGE_MANIFESTS,
    fields: {
      requires: {
        egress: {
          http: times(64, (at) => ({
            host: `api-${at}.example.org`,
            methods: ["GET"],
            pathPrefix: "/a".repeat(450),
          })),
        },
      },
    },
  },
];

export function manifestSeries(registry: SweepRegistry): Series[] {
  /** An OCI layer is JSON. */
  async function asLayer(manifest: Json): Promise<Record<string, string>> {
    const image = registry.imageWith([
      registry.layer("application/wasm", await plainModule()),
      registry.layer("application/vnd.wasmfn.manifest.v1+json", json(manifest)),
    ]);
    return { ref: registry.publishUntilNext("team-a/hook", json(image)) };
  }

  /** A file beside an HTTP module is YAML. */
  async function asFile(manifest: Json): Promise<Record<string, string>> {
    const module = await plainModule();
    const file = Buffer.from(
      stringify(manifest, {
        collectionStyle: "flow",
        flowCollectionPadding: false,
        lineWidth: 0,
      }),
    );
    return {
      url: registry.publishFile(module),
      digest: digestOf(module),
      manifestURL: registry.publishFile(file),
      manifestDigest: digestOf(file),
    };
  }

  return MANIFESTS.flatMap(
    ({ name, count, fields, config = { greeting: "hello" }, hasYamlForm }) => {
      const forms = { JSON: asLayer, ...(hasYamlForm && { YAML: asFile }) };
      return Object.entries(forms).map(([form, publish]) =>
        distinctSeries({
          name: `manifests: ${name}, as ${form}`,
          count,
          async request(index) {
            const module = await publish({
              abi: 1,
              version: `1.0.${index}`,
              ...fields,
            });
            return stepRequest({
              step: "tenant",
              module,
              spec: { config: treeOf(config) },
            });
          },
        }),
      );
    },
  );
}
