import { isDeepStrictEqual } from "node:util";

import { create, type JsonObject } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { differencesOf } from "../../../../../src/cli/module/compare/diff/responses.js";
import { REPORTS } from "../../../../../src/cli/module/compare/report/report.js";
import {
  Ready,
  RunFunctionResponseSchema,
} from "../../../../../src/gen/run_function_pb.js";

const response = (resource: JsonObject, more = {}) =>
  create(RunFunctionResponseSchema, {
    desired: { resources: { a: { resource, ...more } } },
  });

function report(
  format: keyof typeof REPORTS,
  responses: Parameters<typeof differencesOf>,
  { count = 1, isInFull = false } = {},
) {
  const version = { name: "a.wasm", found: { module: {} } } as never;
  const finding = {
    name: "X/a",
    verdict: "changed",
    reason: null,
    resources: 1,
    notes: [],
    differences: differencesOf(...responses),
  } as const;
  return REPORTS[format]({
    versions: { old: version, new: version },
    findings: Array.from({ length: count }, () => finding),
    notes: [],
    isInFull,
  });
}

describe("cli/module/compare/report", () => {
  it("finds a difference if and only if two values are unequal", async () => {
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        fc.constantFrom(null, 0, "", "0", false),
        fc.array(tie("value"), { maxLength: 3 }),
        fc.dictionary(
          fc.constantFrom("a", "constructor", "__proto__"),
          tie("value"),
        ),
      ),
    }));
    const context = value.map(
      (a) => JSON.parse(JSON.stringify({ a })) as JsonObject,
    );
    await fc.assert(
      fc.property(context, context, (a, b) => {
        expect(differencesOf({ context: a }, { context: b }).length === 0).toBe(
          isDeepStrictEqual(a, b),
        );
      }),
    );
  });

  it.each([
    {
      name: "an inserted item",
      a: ["x", "y"],
      b: ["w", "x", "y"],
      want: "v[0]: (none) → w",
    },
    {
      name: "a number that becomes a string",
      a: 3,
      b: "3",
      want: 'v: 3 → "3"',
    },
    {
      name: "a key with dots",
      a: {},
      b: { "a.b": null },
      want: 'v["a.b"]: (none) → null',
    },
    {
      name: "a change at the end of a long string",
      a: `${"x".repeat(500)}a`,
      b: `${"x".repeat(500)}b`,
      want: `v: …${"x".repeat(20)}a → …${"x".repeat(20)}b`,
    },
  ])("shows $name on one line", ({ a, b, want }) => {
    expect(
      report("text", [response({ v: a }), response({ v: b })])
        .split("\n")
        .slice(1, -2),
    ).toEqual([`  a    ${want}`]);
  });

  it.each(["text", "json", "markdown"] as const)(
    "masks secrets in %s output",
    (format) => {
      const manifests = [
        { kind: "Secret", data: { key: "hunter2".repeat(50) } },
      ];
      const connectionDetails = { key: Buffer.from("hunter2") };

      const text = report(format, [
        response({ manifests: "none" }),
        response({ manifests }, { connectionDetails, ready: Ready.TRUE }),
      ]);

      expect(text.match(/\(secret\)/gu)).toHaveLength(2);
      expect(text).toContain("(ready)");
      expect(text).not.toMatch(/hunter2|aHVudGVyM/u);
    },
  );

  const policy = (Sid: string, Action: string) => ({
    Sid,
    Resource: "arn:aws:s3:::shop/*".repeat(20),
    Action,
  });

  it.each([
    ["text", 0],
    ["text", 2],
    ["markdown", 0],
  ] as const)(
    "shows each changed part of a long string in %s output, with indent %i",
    (format, indent) => {
      const version = (value: object) =>
        response({ v: JSON.stringify(value, null, indent) });

      const text = report(format, [
        version(policy("Read", "s3:GetObject")),
        version(policy("ReadObjects", "s3:*")),
      ]);

      expect(text).toMatch(/→.*ReadObjects.*\n.*s3:GetObject.*→.*s3:\*/u);
      expect(text).not.toContain("more");
    },
  );

  it.each([
    [30, "new29"],
    [5_000, "--output json shows all"],
  ])("reports that it omits some of %i changed lines", (length, inFull) => {
    const version = (word: string) =>
      response({
        v: Array.from(
          { length },
          (_, at) => `${word}${at} is a line of a long embedded file`,
        ).join("\n"),
      });
    const [old, next] = [version("old"), version("new")];

    const text = report("text", [old, next]);

    expect(text).toContain("v: has more changes");
    expect(text.length).toBeLessThan(5_000);
    expect(report("text", [old, next], { isInFull: true })).toContain(inFull);
  });

  it("escapes tenant text in Markdown", () => {
    const text = report("markdown", [
      response({}),
      response({ v: "`` @all\n# <img>\u202e" }),
    ]);

    expect(text).toContain(
      '  - `a` ``` v: (none) → "`` @all\\n# <img>\\u{202e}" ```\n',
    );
  });
});

describe("cli/module/compare/report Secret kind variants", () => {
  it.each([
    { kind: "secret", field: "data" },
    { kind: "secret", field: "stringData" },
    { kind: "secretList", field: "items" },
    { kind: "SecretList", field: "data" },
  ])("redacts $field of a $kind", ({ kind, field }) => {
    const version = (password: string) =>
      response({ apiVersion: "/v1", kind, [field]: { password } });

    const text = report("text", [version("hunter2-a"), version("hunter2-b")]);

    expect(text).toContain("(secret) → (secret)");
  });
});
