import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { describe, expect, it } from "vitest";

import { outcomeOf, sum } from "../../../../bench/soak/load.js";

const target = {
  name: "digest-1",
  codes: { OK: 10 },
  firstError: "",
  differentAnswers: 0,
};
const response = Buffer.alloc(0);

describe("bench/soak/load", () => {
  it.each([
    {
      name: "identical responses",
      seen: target,
      firstResponse: response,
      want: { calls: 10, errors: 0, firstError: "" },
    },
    {
      name: "no calls",
      seen: { ...target, codes: {} },
      firstResponse: null,
      want: { calls: 0, errors: 0, firstError: "" },
    },
    {
      name: "failed calls",
      seen: {
        ...target,
        codes: { OK: 7, Unavailable: 3 },
        firstError: "gone",
        differentAnswers: 2,
      },
      firstResponse: response,
      want: {
        calls: 10,
        errors: 5,
        firstError: 'digest-1: {"OK":7,"Unavailable":3}: gone',
      },
    },
    {
      name: "differing responses",
      seen: { ...target, differentAnswers: 2 },
      firstResponse: response,
      want: {
        calls: 10,
        errors: 2,
        firstError: "digest-1: 2 responses differ from the first",
      },
    },
    {
      name: "a fatal result",
      seen: target,
      firstResponse: fatalResponse("no such module"),
      want: { calls: 10, errors: 10, firstError: "digest-1: no such module" },
    },
  ])(
    "counts the calls and errors of a target with $name",
    ({ seen, firstResponse, want }) => {
      expect(outcomeOf(seen, firstResponse)).toEqual(want);
    },
  );

  it("keeps the first error when it sums outcomes", () => {
    const ok = { calls: 1, errors: 0, firstError: "" };
    const first = { calls: 2, errors: 1, firstError: "first" };
    const second = { calls: 4, errors: 2, firstError: "second" };

    expect([ok, first, second].reduce(sum)).toEqual({
      calls: 7,
      errors: 3,
      firstError: "first",
    });
  });
});

/** A RunFunctionResponse with one fatal result. */
function fatalResponse(message: string): Uint8Array {
  const result = new BinaryWriter()
    .tag(1, WireType.Varint)
    .int32(1)
    .tag(2, WireType.LengthDelimited)
    .string(message)
    .finish();
  return new BinaryWriter()
    .tag(3, WireType.LengthDelimited)
    .bytes(result)
    .finish();
}
