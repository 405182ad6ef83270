import { create, type JsonObject } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import { compareResponses } from "../../../../../src/cli/module/compare/differences.js";
import { RunFunctionResponseSchema } from "../../../../../src/gen/run_function_pb.js";

/** The composed resources of each of one side's responses. */
type Responses = Record<string, JsonObject>[];

const lists = (...all: JsonObject["list"][]): Responses =>
  all.map((list = []) => ({ a: { list } }));
const job = (image: string) => ({ kind: "Job", image });
const rule = (name: string, id: number, limit = 1) => ({
  name,
  limit,
  uid: id,
});

describe("cli/module/compare/differences", () => {
  it.each<{ name: string; old: Responses; next: Responses; want: string[] }>([
    {
      name: "a list whose order varies",
      old: lists(["x", "y"], ["y", "x"]),
      next: lists(["y", "x"], ["y", "x"]),
      want: ["a list: order varies in old"],
    },
    {
      name: "a list whose order is stable and different",
      old: lists(["x", "y"], ["x", "y"]),
      next: lists(["y", "x"], ["y", "x"]),
      want: ["a list[0]: changed", "a list[1]: changed"],
    },
    {
      name: "a missing item in a list whose order varies",
      old: lists(["x", "y", "z"], ["z", "y", "x"]),
      next: lists(["z", "x"], ["x", "z"]),
      want: ["a list[1]: removed", "a list: order varies in old,new"],
    },
    {
      name: "a changed item in a list whose order and items vary",
      old: lists([rule("x", 1), rule("y", 1)], [rule("y", 2), rule("x", 2)]),
      next: lists(
        [rule("y", 1, 5), rule("x", 1)],
        [rule("y", 1, 5), rule("x", 1)],
      ),
      want: [
        "a list[1].limit: changed",
        "a list: order varies in old",
        "a list[0].uid: value varies in old",
        "a list[1].uid: value varies in old",
      ],
    },
    {
      name: "a varying order in a nested list only",
      old: lists([["x", "y"], ["z"]], [["y", "x"], ["z"]]),
      next: lists([["x", "y"], ["z"]], [["x", "y"], ["z"]]),
      want: ["a list[0]: order varies in old"],
    },
    {
      name: "a random field that the other side omits",
      old: [{ a: { password: "1" } }, { a: { password: "2" } }],
      next: [{ a: {} }, { a: {} }],
      want: ["a password: removed"],
    },
    {
      name: "a field whose type varies",
      old: [{ a: { b: "1" } }, { a: { b: { c: 1 } } }],
      next: [{ a: { b: "1" } }, { a: { b: "1" } }],
      want: ["a b: value varies in old"],
    },
    {
      name: "an omitted resource whose content is random",
      old: [{ a: job("1") }, { a: job("2") }],
      next: [{}, {}],
      want: ["a : removed"],
    },
    {
      name: "a resource that is only sometimes returned",
      old: [{ a: job("1") }, {}],
      next: [{}, {}],
      want: ["a : presence varies in old"],
    },
    {
      name: "a changed resource with a random name",
      old: [{ a: job("1") }, { b: job("1") }],
      next: [{ c: job("2") }, { d: job("2") }],
      want: [
        "(varying name: Job 1) image: changed",
        "(varying name: Job 1) : name varies in old,new",
      ],
    },
    {
      name: "an omitted resource with a random name",
      old: [{ a: job("1") }, { b: job("1") }],
      next: [{}, {}],
      want: [
        "(varying name: Job 1) : removed",
        "(varying name: Job 1) : name varies in old",
      ],
    },
  ])("classifies $name", ({ next, old, want }) => {
    const responses = (all: Responses) =>
      all.map((one) => {
        const resources = Object.fromEntries(
          Object.entries(one).map(([name, resource]) => [name, { resource }]),
        );
        return create(RunFunctionResponseSchema, { desired: { resources } });
      });

    const { differences, unstable } = compareResponses({
      old: responses(old),
      new: responses(next),
    });

    expect([
      ...differences.map((one) => `${one.name} ${one.field}: ${one.change}`),
      ...unstable.map(
        (one) =>
          `${one.name} ${one.field}: ${one.varies} varies in ${one.sides.join()}`,
      ),
    ]).toEqual(want);
  });
});
