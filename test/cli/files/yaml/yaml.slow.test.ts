import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { FileError } from "../../../../src/cli/files/error.js";
import { readYaml } from "../../../../src/cli/files/yaml/yaml.js";
import { errorText } from "../../../../src/common/errors.js";
import { writeYaml } from "../../../../src/cli/files/yaml/write-yaml.js";

const values = (text: string) => readYaml(text, "f").map(({ value }) => value);

/** Returns the message of the FileError that parsing throws. */
function refusalOf(text: string): string {
  try {
    readYaml(text, "f");
  } catch (thrown) {
    expect(thrown).toBeInstanceOf(FileError);
    return errorText(thrown);
  }
  return "read";
}

describe("cli/files/yaml", () => {
  it.each([
    {
      name: "plain scalars and keys as Kubernetes does",
      text: "on: yes\n0x10: 07\n1: 1:30\nday: 2001-01-01\n",
      want: { true: true, 16: 7, 1: "1:30", day: "2001-01-01" },
    },
    {
      name: "quoted scalars as strings",
      text: "a: 'yes'\nb: \"07\"\n\"on\": '~'\n'': \"\"\n",
      want: { a: "yes", b: "07", on: "~", "": "" },
    },
    {
      name: "empty values as null",
      text: "a:\nb: ~\nc: [~]\nd: {e}\n",
      want: { a: null, b: null, c: [null], d: { e: null } },
    },
    {
      name: "explicit tags",
      text: "a: !!str 07\nb: !!int '07'\nc: !!float 1\nd: !!bool 'yes'\ne: !!null ''\nf: ! 12\ng: !!map {}\nh: !!seq []\n",
      want: { a: "07", b: 7, c: 1, d: true, e: null, f: "12", g: {}, h: [] },
    },
    {
      name: "literal and folded block scalars",
      text: "a: |\n  x\n  yes\nb: >-\n  on\n  off\nc: on\n  off\n",
      want: { a: "x\nyes\n", b: "on off", c: "on off" },
    },
    {
      name: "an alias as the latest value of its anchor",
      text: "a: &x 1\nb: *x\nc: &x [yes]\nd: *x\n",
      want: { a: 1, b: 1, c: [true], d: [true] },
    },
    {
      name: "an alias as a key",
      text: "a: &x yes\n*x : b\n",
      want: { a: true, true: "b" },
    },
    {
      name: "a merge key as overriding earlier keys but not later ones",
      text: "x: &x {p: 1, q: 1}\nb: {p: 0, <<: *x}\nc: {<<: *x, p: 0}\n",
      want: { x: { p: 1, q: 1 }, b: { p: 1, q: 1 }, c: { p: 0, q: 1 } },
    },
    {
      name: "a merge of several maps, where the first takes precedence",
      text: "x: &x {p: 1}\nz: &z {p: 2, q: 2}\nb: {<<: [*x, *z, {r: 3}]}\n",
      want: { x: { p: 1 }, z: { p: 2, q: 2 }, b: { p: 1, q: 2, r: 3 } },
    },
    {
      name: "a quoted or tagged << as an ordinary key",
      text: "a: {'<<': {p: 1}}\nb: {!!str <<: 1}\n",
      want: { a: { "<<": { p: 1 } }, b: { "<<": 1 } },
    },
    {
      name: "a JSON value with tab indentation or no indentation",
      text: 'config: {\n\t"a": [\n\t\t1\n\t]\n}\na:\n  b: {\n"c": 1\n  }\n  d: [\n1,\n2]\n  e: 3\n',
      want: { config: { a: [1] }, a: { b: { c: 1 }, d: [1, 2], e: 3 } },
    },
    {
      name: "multi-line quoted scalars with any indentation",
      text: 'a:\n  b: "first line\n  second line"\n  c: \'x\ny\n\tz\' # c\n  d: ["x\ny"]\n  e: 1\n',
      want: {
        a: { b: "first line second line", c: "x y z", d: ["x y"], e: 1 },
      },
    },
    {
      name: "a byte order mark, CRLF and tabs between tokens",
      text: "a:\t1\r\nb:\t[1,\t2]\r\n---\r\n\uFEFFc: 1\r\n",
      want: { a: 1, b: [1, 2] },
    },
    {
      name: "code fences, Unicode spaces and carriage returns inside values",
      text: "a: |\n  ```\n  \u00a0x\ry\nb: x:\u00a0y\nc:\n  - Note:\u00a0z\n",
      want: {
        a: "```\n\u00a0x\ry\n",
        b: "x:\u00a0y",
        c: ["Note:\u00a0z"],
      },
    },
  ])("reads $name", ({ text, want }) => {
    expect(values(text)[0]).toEqual(want);
  });

  it("splits documents at markers, skips empty ones and drops inner byte order marks", () => {
    const text = "---\n---\na: 1\n--- # two\n\uFEFFb: 2\n...\n# c\n---\n~\n";

    expect(readYaml(text, "f")).toEqual([
      { where: "f, line 3", value: { a: 1 } },
      { where: "f, line 5", value: { b: 2 } },
    ]);
  });

  it("reads concatenated JSON objects", () => {
    const text =
      '{"a":\t1}\n{"b": "\\u00e9\\/"}\n\n{"c":\n [9007199254740993]}';

    expect(readYaml(text, "f")).toEqual([
      { where: "f, line 1", value: { a: 1 } },
      { where: "f, line 2", value: { b: "é/" } },
      { where: "f, line 4", value: { c: [9007199254740992] } },
    ]);
  });

  it("reads 50 documents", () => {
    const text = Array.from({ length: 50 }, (_, i) => `a: ${i}\n`).join(
      "---\n",
    );

    expect(values(text).at(-1)).toEqual({ a: 49 });
    expect(values(text)).toHaveLength(50);
  });

  it("parses any JSON object as JSON.parse does", async () => {
    const json = fc.dictionary(fc.string(), fc.jsonValue());
    await fc.assert(
      fc.property(json, fc.boolean(), (value, isPretty) => {
        const text = JSON.stringify(value, null, isPretty ? 2 : 0);
        fc.pre(!text.includes("__proto__"));

        expect(values(text)).toEqual([JSON.parse(text)]);
      }),
    );
  });

  it("round-trips the output of writeYaml", async () => {
    const text = fc.oneof(
      fc.string({ unit: "binary" }),
      fc.string({ unit: fc.constantFrom(...": -#~`?\n\r\u00a0\u3000\u200ba") }),
      fc.constantFrom(
        ..."yes on ~ 07 0o7 1_0 1:30 .inf << = 2001-01-01".split(" "),
      ),
    );
    const json = fc.dictionary(
      text,
      fc.oneof(text, fc.integer(), fc.boolean(), fc.constant(null)),
    );
    await fc.assert(
      fc.property(json, (value) => {
        fc.pre(!JSON.stringify(value).includes("__proto__"));
        const written = writeYaml(JSON.parse(JSON.stringify(value)) as never);

        expect(values(written)).toEqual([JSON.parse(JSON.stringify(value))]);
      }),
    );
  });

  it.each([
    {
      name: "a duplicate key",
      text: "a: 1\nb: 2\na: 3\n",
      want: 'line 3: duplicate key "a"',
    },
    {
      name: "a duplicate key with a different spelling",
      text: "yes: 1\ntrue: 2\n",
      want: 'line 2: duplicate key "true"',
    },
    {
      name: "a duplicate key in a JSON stream",
      text: '{}\n{"a": 1,\n"a": 2}',
      want: 'line 3: duplicate key "a"',
    },
    {
      name: "a duplicate key in a later document",
      text: "a: 1\n---\nb: 1\n\n'b': 1\n",
      want: 'line 5: duplicate key "b"',
    },
    {
      name: "an infinite number",
      text: "a: [1,\n -.inf]",
      want: 'line 2: "-.inf" is not a valid JSON number',
    },
    {
      name: "NaN",
      text: "a: .NaN",
      want: /line 1: "\.NaN" .* JSON number/,
    },
    {
      name: "an invalid !!int value",
      text: "a: !!int 1.5",
      want: 'line 1: "1.5" is not a valid value for the tag "tag:yaml.org,2002:int"',
    },
    {
      name: "an invalid !!bool value",
      text: "a: !!bool maybe",
      want: /line 1: "maybe" .* the tag ".*:bool"/,
    },
    {
      name: "an invalid !!null value",
      text: "a: !!null x",
      want: /line 1: "x" .* the tag ".*:null"/,
    },
    {
      name: "an invalid !!float value",
      text: "a: !!float x",
      want: /line 1: "x" .* the tag ".*:float"/,
    },
    {
      name: "a custom tag",
      text: "a: !mine 1",
      want: "line 1: an unsupported tag",
    },
    {
      name: "a !!binary value",
      text: "a: !!binary aGk=",
      want: "line 1: an unsupported tag",
    },
    {
      name: "a null key",
      text: "a: 1\n~: 2",
      want: "line 2: expected text as key: write it in quotes",
    },
    {
      name: "a fractional key",
      text: "1.5: 2",
      want: "line 1: expected text as key",
    },
    {
      name: "an integer key that would be rounded",
      text: "9007199254740993: 2",
      want: "line 1: expected text as key",
    },
    {
      name: "a list as a key",
      text: "[a]: b",
      want: "line 1: expected text as key",
    },
    {
      name: "a __proto__ key",
      text: '{"a": {"__proto__": 1}}',
      want: "line 1: the name __proto__ is not supported",
    },
    {
      name: "an alias without an anchor",
      text: "a: 1\nb: *a",
      want: "line 2: an alias without a preceding anchor",
    },
    {
      name: "a recursive alias",
      text: "a: &x 1\nb: &x [*x]",
      want: "line 2: an alias without",
    },
    {
      name: "an alias to an anchor in another document",
      text: "a: &x 1\n---\nb: *x",
      want: "line 3: an alias without",
    },
    {
      name: "a merge of a non-object",
      text: "a: {<<: [1]}",
      want: "line 1: expected an object, or a list of objects, to merge",
    },
    {
      name: "a merge key without a value",
      text: "a: {<<}",
      want: /line 1: expected an object, .* to merge/,
    },
    {
      name: "a tab for indentation",
      text: "a:\n\tb: 1",
      want: "line 2: Tabs are not allowed as indentation",
    },
    {
      name: "an unclosed bracket",
      text: "a:\n  b: [1\n  c: [2]\n",
      want: "line 2: Flow sequence must end with a ]",
    },
    {
      name: "an unclosed brace before another document",
      text: "a: 1\nb: {c: 1\n---\nd: }\n",
      want: "line 2: Flow map must end with a }",
    },
    {
      name: "an unclosed quote",
      text: 'a: "x\nb: 1\nc: "y"\n',
      want: "line 1: Missing closing",
    },
    {
      name: "a control character",
      text: "a: 1\nb: 'x\u0007'",
      want: 'line 2: the control character "\\u0007"',
    },
    {
      name: "UTF-16 without a byte order mark",
      text: "a\0:\0 \0b\0",
      want: /the control character "\\u0000": this may be UTF-16 without/,
    },
    {
      name: "an HTML page",
      text: "\n<!DOCTYPE html>\n<html></html>\n",
      want: "line 1: an HTML or XML page, expected YAML or JSON",
    },
    {
      name: "a Git LFS pointer",
      text: "version https://git-lfs.github.com/spec/v1\nsize 12\n",
      want: "line 1: a Git LFS pointer: fetch the content",
    },
    {
      name: "a leading // comment",
      text: '// of mine\n{"a": 1}\n',
      want: "line 1: a comment that begins with / (in YAML it is #, JSON has none)",
    },
    {
      name: "YAML inside a Markdown code fence",
      text: "Here it is:\n\n```yaml\na: 1\n```\n",
      want: "line 3: a Markdown fence (```)",
    },
    {
      name: "YAML inside a ~~~ Markdown fence",
      text: "~~~\na: 1\nb: 2\n~~~\n",
      want: "line 1: a Markdown fence (~~~)",
    },
    {
      name: "a trailing Markdown fence",
      text: "a:\n  b: 1\n```\n",
      want: "line 3: a Markdown fence (```)",
    },
    {
      name: "no-break spaces for indentation",
      text: "a:\n\u00a0\u00a0b: 1\n",
      want: "line 2: a no-break space (U+00A0)",
    },
    {
      name: "a no-break space mixed with ordinary indentation",
      text: "a:\n  b: 1\n \u00a0c: 1\n",
      want: "line 3: a no-break space",
    },
    {
      name: "a no-break space after a key",
      text: "a:\n  b:\u00a01\n",
      want: "line 2: a no-break space",
    },
    {
      name: "a no-break space after the first key of a list item",
      text: "- a:\u00a01\n  b: 1\n",
      want: "line 1: a no-break space",
    },
    {
      name: "a no-break space after a dash",
      text: "-\u00a0a: 1\n",
      want: "line 1: a no-break space",
    },
    {
      name: "an ideographic space for indentation",
      text: "a:\n\u3000b: 1\n",
      want: /line 2: .*\(U\+3000\)/,
    },
    {
      name: "CR-only line endings",
      text: "a: 1\rb: 2\r",
      want: /line 1: a carriage return without a line feed: .*LF or CRLF/,
    },
    {
      name: "CR-only line endings after a comment",
      text: "# a\rb: 2\r",
      want: "line 1: a carriage return",
    },
    {
      name: "a delete character",
      text: "a: \u007f",
      want: 'line 1: the control character "\\u007f"',
    },
    {
      name: "deeply nested flow lists",
      text: "[".repeat(5000),
      want: "line 1: the document is nested deeper than 256 levels",
    },
    {
      name: "deeply nested flow maps",
      text: "{a: ".repeat(5000),
      want: "deeper than 256 levels",
    },
    {
      name: "deeply nested block lists",
      text: "- ".repeat(5000),
      want: "deeper than 256 levels",
    },
    {
      name: "deeply nested block maps",
      text: Array.from({ length: 1000 }, (_, i) => `${" ".repeat(i)}a:\n`).join(
        "",
      ),
      want: /line 25\d: .* deeper than 256 levels/,
    },
    {
      name: "an alias bomb",
      text: `a: &a [x,x,x,x,x,x,x,x,x]\n${"bcdefghi"
        .split("")
        .map(
          (name, i) =>
            `${name}: &${name} [${Array(9)
              .fill(`*${"abcdefgh".charAt(i)}`)
              .join(",")}]\n`,
        )
        .join("")}`,
      want: /line \d: the aliases repeat more than 1000000 values/,
    },
    {
      name: "merge keys that expand to too many values",
      text: `a: &a {${Array.from({ length: 1000 }, (_, i) => `k${i}: 1`).join(",")}}\nb: [${"{<<: *a},".repeat(1000)}]\n`,
      want: "line 2: the aliases repeat more than 1000000 values",
    },
    {
      name: "aliases that expand to too many values across documents",
      text: `a: &a [${"x,".repeat(1000)}]\nb: [${"*a,".repeat(100)}]\n---\n`.repeat(
        20,
      ),
      want: /line \d\d: the aliases repeat more than 1000000 values/,
    },
    {
      name: "a single document that exceeds the per-document token limit",
      text: `a: 1${"\n".repeat(1_000)}---\n[${"\n".repeat(2_000_000)}`,
      want: "line 2001000: the document has more than 2000000 tokens: split it",
    },
  ])("refuses $name", ({ text, want }) => {
    const refusal = refusalOf(text);

    expect(refusal).toMatch(want);
    expect(refusal).toMatch(/^f, line [^\n]*$/);
  });

  it("accepts 256 levels of nesting", () => {
    const text = "[".repeat(255) + "{a: 1}" + "]".repeat(255);

    expect(values(text)).toHaveLength(1);
  });

  it("escapes the file name in errors", () => {
    expect(() => readYaml("a: [", "f\u001b[31m")).toThrow(
      /^f\\u001b\[31m, line/,
    );
  });
});

it.each([
  "*hunter2",
  "!hunter2",
  "!hunter2 b",
  "!!hunter2",
  "!hunter2!",
  "!hunter2!b",
  "!<hunter2",
  "!hunter2 [b]",
  ">hunter2",
  "|-hunter2",
  "| hunter2",
])("does not quote the unquoted password %s", (password) => {
  const read = () =>
    readYaml(`data:\n  password: ${password}\n`, "secret.yaml");

  expect(read).toThrow(/^secret\.yaml, line 2: .*put it in quotes$/u);
  expect(read).not.toThrow("hunter2");
});
