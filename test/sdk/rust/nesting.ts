/** Tests of the Rust template's nesting limit. They share the build of ../rust-and-python-templates.toolchain.test.ts. */
import { readFile } from "node:fs/promises";

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { WireType } from "@bufbuild/protobuf/wire";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import { WORKLOADS } from "../../../src/runtime/profiles.js";
import { DEEP_NESTING } from "../../../src/util/formats/protobuf-decode.js";
import { MiB, startEngine, type TestEngine } from "../../support/engine.js";

const MAX_DEPTH = 300;
const TOO_DEEP = `cannot decode the request: its objects and lists exceed the nesting limit of ${MAX_DEPTH} levels`;

/** A field number. A map entry is a pair of its map's number and its key. */
type Field = number | readonly [number, string];

/** The fields that lead from a `Value` to one that it contains. */
const LEVEL: Readonly<Record<"lists" | "objects", readonly Field[]>> = {
  objects: [5, [1, "a"]],
  lists: [6, 1],
};

/** The fields that lead from a request to each of its objects. */
const LOCATIONS = {
  "the observed XR": [2, 1, 1],
  "an observed resource": [2, [2, "greeting"], 1],
  "the desired XR": [3, 1, 1],
  "a desired resource": [3, [2, "bucket"], 1],
  "the input": [4],
  "the context": [5],
  "an extra resource": [[6, "a"], 1, 1],
  "a required resource": [[8, "a"], 1, 1],
  "a schema": [[9, "a"], 1],
} as const;

const NAMED_XR = toBinary(
  RunFunctionRequestSchema,
  create(RunFunctionRequestSchema, {
    observed: { composite: { resource: { metadata: { name: "world" } } } },
  }),
);

export function describeNestingLimit(moduleFile: () => string): void {
  describe("nesting limit", () => {
    let engine: TestEngine;
    let module: Awaited<ReturnType<TestEngine["load"]>>;
    beforeAll(async () => {
      engine = await startEngine(WORKLOADS.fewRuns);
      module = await engine.load(await readFile(moduleFile()));
    });
    afterAll(() => engine.close());

    /** Protobuf merges concatenated messages, so `fields` are added to a valid request. */
    async function call(fields: Uint8Array) {
      const request = Buffer.concat([NAMED_XR, fields]);
      const bytes = await engine.run(module, {
        request,
        memoryBytes: 64 * MiB,
      });
      return fromBinary(RunFunctionResponseSchema, bytes, DEEP_NESTING);
    }

    const fatal = (message: string) => [{ severity: Severity.FATAL, message }];

    describe.each(["objects", "lists"] as const)("%s", (kind) => {
      /** Encodes an object whose field `config` nests to this depth, counting the object itself. */
      const nested = (location: readonly Field[], depth: number) =>
        nest([
          ...location,
          [1, "config"],
          5,
          [1, "deep"],
          ...Array.from({ length: depth - 2 }, () => LEVEL[kind]).flat(),
        ]);

      it.each(Object.entries(LOCATIONS))(
        "accepts 300 levels in %s, and returns a fatal result for 301",
        async (_, location) => {
          const accepted = await call(nested(location, MAX_DEPTH));
          const refused = await call(nested(location, MAX_DEPTH + 1));

          expect(accepted.results).toEqual([]);
          expect(accepted.desired?.resources).toHaveProperty("greeting");
          expect(refused.results).toMatchObject(fatal(TOO_DEEP));
        },
      );

      it("edits a desired resource of 300 levels, and keeps its content", async () => {
        const { desired } = await call(
          nested(LOCATIONS["a desired resource"], MAX_DEPTH),
        );

        const [open, close] = kind === "lists" ? ["[", "]"] : ['{"a":', "}"];
        const levels = MAX_DEPTH - 2;
        const { config, metadata } =
          desired?.resources["bucket"]?.resource ?? {};
        expect(JSON.stringify(config)).toBe(
          `{"deep":${open.repeat(levels)}true${close.repeat(levels)}}`,
        );
        expect(metadata).toHaveProperty("labels");
      });

      it("returns a fatal result for megabytes of nesting", async () => {
        const { results } = await call(
          nested(LOCATIONS["the context"], 250_000),
        );

        expect(results).toMatchObject(fatal(TOO_DEEP));
      });
    });

    it("returns a fatal result for deeply nested groups in an unknown field", async () => {
      const startGroup = (15 << 3) | WireType.StartGroup;

      const { results } = await call(Buffer.alloc(MiB, startGroup));

      expect(results).toMatchObject(fatal(TOO_DEEP));
    });

    it("does not count bytes that only look like a nested message", async () => {
      const connectionDetail = [2, 1, [2, "key"]] as const;
      const levels = Array.from({ length: 1_000 }, () => LEVEL.lists).flat();

      const { results } = await call(nest([...connectionDetail, ...levels]));

      expect(results).toEqual([]);
    });
  });
}

/** Encodes the `Value` true inside these fields, outermost first, without recursion. */
function nest(fields: readonly Field[]): Uint8Array {
  const reversed = [1, (4 << 3) | WireType.Varint];
  const prependHeader = (number: number, size: number): void => {
    const header = [(number << 3) | WireType.LengthDelimited];
    for (; size > 0x7f; size >>>= 7) header.push((size & 0x7f) | 0x80);
    header.push(size);
    reversed.push(...header.reverse());
  };
  for (const field of fields.toReversed()) {
    if (typeof field === "number") {
      prependHeader(field, reversed.length);
      continue;
    }
    const [number, key] = field;
    prependHeader(2, reversed.length);
    reversed.push(...Buffer.from(key).reverse());
    prependHeader(1, key.length);
    prependHeader(number, reversed.length);
  }
  return Uint8Array.from(reversed.reverse());
}
