import { describe, expect, it } from "vitest";
import { parseChallenges } from "../../../../src/loader/oci/auth/challenge.js";

const REALM = "https://ghcr.io/token";

describe("loader/oci/auth/challenge", () => {
  it.each([
    {
      name: "commas inside quotes",
      values: [
        `Bearer realm="${REALM}",scope="repository:a/b:pull,push",service="s"`,
      ],
      want: [
        [
          "bearer",
          { realm: REALM, scope: "repository:a/b:pull,push", service: "s" },
        ],
      ],
    },
    {
      name: "two challenges in one value, schemes and names in any case",
      values: [`BASIC Realm="x", bearer REALM="${REALM}"`],
      want: [
        ["basic", { realm: "x" }],
        ["bearer", { realm: REALM }],
      ],
    },
    {
      name: "two header lines",
      values: [`Basic realm="x"`, `Bearer realm="${REALM}",service="s"`],
      want: [
        ["basic", { realm: "x" }],
        ["bearer", { realm: REALM, service: "s" }],
      ],
    },
    {
      name: "escaped quotes and backslashes",
      values: [String.raw`Basic realm="a \"b\", Bearer \\ c=\d"`],
      want: [["basic", { realm: String.raw`a "b", Bearer \ c=d` }]],
    },
    {
      name: "optional whitespace and empty list elements",
      values: [` , Bearer \t realm = "${REALM}"\t,, service=\ts ,  Basic ,`],
      want: [
        ["bearer", { realm: REALM, service: "s" }],
        ["basic", {}],
      ],
    },
    {
      name: "token68 values, with and without padding, among other challenges",
      values: [`Negotiate YWJj==, NTLM abc , Basic realm=x`],
      want: [
        ["negotiate", {}],
        ["ntlm", {}],
        ["basic", { realm: "x" }],
      ],
    },
    {
      name: "an empty quoted string and an unquoted value",
      values: [`Bearer realm="",service=gcr.io`],
      want: [["bearer", { realm: "", service: "gcr.io" }]],
    },
    {
      name: "schemes without parameters",
      values: ["Negotiate", "NTLM,Basic"],
      want: [
        ["negotiate", {}],
        ["ntlm", {}],
        ["basic", {}],
      ],
    },
    { name: "no value", values: [], want: [] },
    { name: "only separators", values: ["", " , ,"], want: [] },
  ])("parses $name", ({ values, want }) => {
    const challenges = parseChallenges(values);

    expect(plain(challenges)).toEqual(want);
  });

  it.each([
    { name: "an unterminated quote", value: `Bearer realm="${REALM}` },
    { name: "an escaped closing quote", value: `Bearer realm="x\\"` },
    { name: "text after a quote", value: `Bearer realm="x"y` },
    {
      name: "no comma between parameters",
      value: `Bearer realm="x" service=s`,
    },
    { name: "a URL without quotes", value: `Bearer realm=${REALM}` },
    { name: "two schemes in a row", value: `Basic Bearer realm="x"` },
    { name: "a missing parameter value", value: `Bearer realm=x, service=` },
    {
      name: "a duplicate parameter",
      value: `Bearer realm="x", REALM="https://evil.example/"`,
    },
    { name: "an invalid character in the scheme", value: `Bea(rer realm="x"` },
  ])("ignores a whole header value with $name", ({ value }) => {
    const challenges = parseChallenges([
      `Basic realm="before", ${value}`,
      "Negotiate",
    ]);

    expect(plain(challenges)).toEqual([["negotiate", {}]]);
  });

  it("ignores a header value that starts with a parameter", () => {
    expect(parseChallenges([`realm="x", Basic`])).toEqual([]);
  });

  it.each([
    {
      name: "accepts 8 KiB of header values",
      values: ["Basic a", `Bearer realm="${"x".repeat(8192 - 22)}"`],
      want: 2,
    },
    {
      name: "ignores header values above 8 KiB",
      values: ["Basic a", `Bearer realm="${"x".repeat(8192 - 21)}"`],
      want: 0,
    },
    {
      name: "accepts 16 challenges",
      values: Array<string>(8).fill("a, b"),
      want: 16,
    },
    {
      name: "ignores all challenges if there are 17",
      values: [...Array<string>(8).fill("a, b"), "c"],
      want: 0,
    },
  ])("$name", ({ values, want }) => {
    expect(parseChallenges(values)).toHaveLength(want);
  });

  it.each([
    { name: "spaces", value: `a${" ".repeat(8000)}(` },
    { name: "token characters", value: `a ${"b".repeat(8000)}(` },
    { name: "equals signs", value: `a b${"=".repeat(8000)}(` },
    { name: "escapes", value: `a b="${"\\\\".repeat(4000)}` },
    { name: "commas", value: `a ${", ".repeat(4000)}(` },
  ])("does not backtrack exponentially on 8 KiB of $name", ({ value }) => {
    expect(parseChallenges([value])).toEqual([]);
  });
});

function plain(challenges: ReturnType<typeof parseChallenges>) {
  return challenges.map(({ scheme, params }) => [
    scheme,
    Object.fromEntries(params),
  ]);
}
