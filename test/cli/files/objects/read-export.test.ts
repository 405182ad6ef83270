import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { FileError } from "../../../../src/cli/files/error.js";
import {
  openExport,
  readSections,
} from "../../../../src/cli/files/objects/read-export.js";
import { splitExport } from "../../../../src/cli/files/objects/split-export.js";
import { readYaml } from "../../../../src/cli/files/yaml/yaml.js";

function readWhole(text: string) {
  const rounded = new Map<string, bigint>();
  const documents = readYaml(text, "f", undefined, (where, written) =>
    rounded.set(where, written),
  );
  return { documents, rounded };
}

const read = (text: string) => openExport(text, "f").read();
/** Reads a text as if it were too large to be parsed whole. */
const readSplit = (text: string) => readSections(splitExport(text, "f"), "f");

/** Returns the result, or the message of a FileError. */
function outcome(reader: (text: string) => unknown, text: string): unknown {
  try {
    return reader(text);
  } catch (thrown) {
    if (thrown instanceof FileError) return thrown.message;
    throw thrown;
  }
}

const STRINGS = ["a", "yes", "", "é", "a\n- b\n", "a\n\n\n", "---\nitems:\n"];
const scalar = fc.oneof(
  fc.constantFrom(...STRINGS, '"],[{\\', "a: b # c", "long text ".repeat(12)),
  fc.constantFrom(0, -1.5, 1e21, true, null, 9007199254740993n),
);
const key = fc.constantFrom("a", "b", "1", "items", "kind");
const { object } = fc.letrec((tie) => ({
  object: fc.dictionary(key, tie("value"), { maxKeys: 3 }),
  value: fc.oneof(
    { maxDepth: 2 },
    scalar,
    tie("object"),
    fc.array(tie("value"), { maxLength: 2 }),
  ),
}));
/** An object that occurs twice is written as an alias. */
const items = fc
  .tuple(fc.array(object, { minLength: 1, maxLength: 4 }), fc.boolean())
  .map(([some, repeats]) => (repeats ? [...some, { a: some[0] }] : some));
const list = fc.oneof(
  items.map((all) => ({ apiVersion: "v1", items: all, kind: "List" })),
  items.map((all) => ({ kind: "AList", metadata: { a: "" }, items: all })),
);

function json(value: unknown, indent: number | string): string {
  const mark = (_: string, one: unknown) =>
    typeof one === "bigint" ? `<${one}>` : one;
  return `${JSON.stringify(value, mark, indent).replace(/"<(\d+)>"/g, "$1")}\n`;
}

const format = fc.constantFrom<(documents: unknown[]) => string>(
  (all) => all.map((one) => stringify(one, { indentSeq: false })).join("---\n"),
  (all) => all.map((one) => `--- # next\n${stringify(one)}`).join(""),
  (all) => all.map((one) => json(one, 4)).join(""),
  (all) => all.map((one) => json(one, "\t")).join("---\n"),
  (all) => all.map((one) => json(one, 0).trim()).join(""),
);
const validExport = fc
  .tuple(
    fc.array(fc.oneof(list, list, object), { minLength: 1, maxLength: 3 }),
    format,
    fc.constantFrom("\n", "\r\n"),
  )
  .map(([documents, write, end]) => write(documents).replaceAll("\n", end));

const INSERTIONS = [
  "\n",
  "\r",
  " ",
  "\t",
  '"',
  "'",
  ",",
  "[",
  "]",
  "{",
  "}",
  ":",
  "#",
  "-",
  "- ",
  "-\n",
  "- a\n",
  "  - a\n",
  "# c\n",
  "items:\n",
  '"items": [1],',
  "---\n",
  "---\n\uFEFF",
  "...\n",
  "%YAML 1.1\n",
  "%TAG !! x:\n---\n",
  "&a1 ",
  "*a1 ",
  "z: *a1\n",
  "z: &a1 1\n",
  "<<: {items: [1]}\n",
  "? ",
  "!!str ",
  "!!int ",
  "|+\n",
  ">\n",
  '"a": 1,',
  '"__proto__": 1,',
  "-0",
  "e999",
  "\u007f",
  "\u00a0",
  "\u2028",
  "\uFEFF",
  "```\n",
  "{{ a }}",
  "",
];
const edit = fc.record({
  position: fc.nat(),
  atLineStart: fc.boolean(),
  insertion: fc.constantFrom(...INSERTIONS),
  deleted: fc.constantFrom(0, 0, 0, 1, 2, 10),
});
const editedExport = fc
  .tuple(validExport, fc.array(edit, { minLength: 1, maxLength: 3 }))
  .map(([valid, edits]) =>
    edits.reduce((text, { position, atLineStart, insertion, deleted }) => {
      const offset = position % (text.length + 1);
      const at = atLineStart ? text.lastIndexOf("\n", offset) + 1 : offset;
      return text.slice(0, at) + insertion + text.slice(at + deleted);
    }, valid),
  );

const MIB = 1024 * 1024;

describe("cli/files/read-export", () => {
  it("reads a valid export in parts, with the result of a whole parse", async () => {
    await fc.assert(
      fc.property(validExport, (text) => {
        expect(readSplit(text)).toEqual(readWhole(text));
      }),
    );
  });

  it("has the result or error of a whole parse for any edited export", async () => {
    await fc.assert(
      fc.property(editedExport, (text) => {
        expect(outcome(read, text)).toEqual(outcome(readWhole, text));
      }),
    );
  });

  it.each([
    ["as kubectl prints it", "items:\n- a: 1\n- b:\n  - 2\nkind: List\n"],
    ["with indented items", "kind: List\nitems: # all\n\n  - a\n# b\n  -\n"],
    ["in JSON", '{"a": ["items"], "items": [{"a": [1, 2]}, "],"], "b": 1}'],
  ])("splits a List %s into its items", (_, text) => {
    expect(openExport(text, "f").objects).toHaveLength(2);
  });

  it.each([
    ["a duplicate key", "a: 1\n---\nitems:\n- a: 1\n- a: 1\n  a: 2\nb: 1\n"],
    ["an unknown alias", "items:\n- &a a\n- *a\n- *b\n"],
    ["an error after the items", "a: 1\nitems:\n- a\n- b\n- c\nb: 1\na: 2\n"],
    ["a duplicate JSON key", '{"items": [\n{},\n{"a": 1,\n"a": 2}\n]}'],
    ["a missing comma", '{"items": [\n{},\n{}\n{}]}'],
    ["an error after the JSON items", '{"items": [\n1,\n2],\n"items": 1}'],
    ["deep nesting", `{"items": [1,\n${"[".repeat(255)}${"]".repeat(255)}]}`],
  ])("reports %s with the line of a whole parse", (_, text) => {
    expect(outcome(readSplit, text)).toMatch(/^f, line [2-9]: /);
    expect(outcome(readSplit, text)).toBe(outcome(readWhole, text));
  });

  it.each([
    ["an unindented line in a string", 'items:\n- "a\n- b"\n- c\n'],
    ["an items key in a string", 'a: "\nitems:\n- b\nc"\n'],
    ["an anchor before the items", "a: &a 1\nitems:\n- *a\n"],
    ["an alias after the items", "items:\n- &a 1\na: *a\n"],
  ])("reads a List with %s", (_, text) => {
    expect(read(text)).toEqual(readWhole(text));
  });

  it("parses only the selected items, and keeps their indexes", () => {
    const file = openExport("a: [\n---\nitems:\n- [\n- b\n- [\n", "f");

    const { documents } = file.read(new Set(file.objects.slice(2, 3)));

    expect(documents).toEqual([
      { where: "f, line 3", value: { items: [null, "b", null] } },
    ]);
  });

  it.each([
    {
      name: "too many documents",
      text: "---\n".repeat(250_002),
      want: /^f: expected at most 250000 objects.*own file/,
    },
    {
      name: "too many JSON values",
      text: "{}".repeat(250_001),
      want: /^f: expected at most 250000 objects.*own file/,
    },
    {
      name: "too many items",
      text: `items:\n${"- a\n".repeat(250_001)}`,
      want: /^f: expected at most 250000 objects.*own file/,
    },
    {
      name: "an item that is too large",
      text: `items:\n- a\n- ${"b".repeat(16 * MIB)}\n`,
      want: /^f, line 3: expected at most 16777216 characters in one object/,
    },
    {
      name: "a large List that was cut off",
      text: `{"items": [{"a": "${"b".repeat(16 * MIB)}`,
      want: /^f, line 1: .*check that it is complete/,
    },
  ])("refuses $name", ({ text, want }) => {
    expect(outcome(read, text)).toMatch(want);
  });
});
