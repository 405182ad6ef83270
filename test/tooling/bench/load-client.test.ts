import { create, toBinary } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import { requireAllOk, type TargetResult } from "../../../bench/load-client.js";
import {
  RunFunctionResponseSchema,
  Severity,
} from "../../../src/gen/run_function_pb.js";

const good: TargetResult = {
  name: "tiny",
  codes: { OK: 3 },
  firstError: "",
  firstResponse: Buffer.alloc(0),
  differentAnswers: 0,
  differentSizes: 0,
  requestsPerSecond: 10,
  samplesUs: [1, 2, 3],
};
const fatal = toBinary(
  RunFunctionResponseSchema,
  create(RunFunctionResponseSchema, {
    results: [{ severity: Severity.FATAL, message: "no such file" }],
  }),
);

describe("bench/load-client", () => {
  it("accepts successful results, even if response bytes differ at the same size", () => {
    const results = [good, { ...good, differentAnswers: 2 }];

    expect(requireAllOk(results)).toBe(results);
  });

  it.each([
    {
      name: "a failed call",
      result: {
        ...good,
        codes: { OK: 2, DeadlineExceeded: 1 },
        firstError: "too late",
      },
      want: 'tiny: {"OK":2,"DeadlineExceeded":1}: too late',
    },
    {
      name: "a target without a response",
      result: {
        ...good,
        codes: {},
        firstResponse: null,
      } satisfies TargetResult,
      want: "tiny: no call got a response",
    },
    {
      name: "a fatal result",
      result: { ...good, firstResponse: fatal } satisfies TargetResult,
      want: "tiny: no such file",
    },
    {
      name: "responses of different sizes",
      result: { ...good, differentAnswers: 1, differentSizes: 1 },
      want: "tiny: 1 responses differ from the first",
    },
  ])("refuses $name", ({ result, want }) => {
    expect(() => requireAllOk([good, result])).toThrow(want);
  });
});
