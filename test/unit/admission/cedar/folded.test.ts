import fc from "fast-check";
import { beforeAll, describe, expect, it } from "vitest";

import {
  type Cedar,
  loadCedar,
} from "../../../../src/admission/cedar/cedar.js";
import { foldedProblem } from "../../../../src/admission/cedar/folded.js";

const A = "permit (principal, action, resource);";
const B = 'forbid (principal, action == Action::"pullModule", resource);';
const URL_RULE =
  'permit (principal, action, resource == Repository::"https://a.test//b;");';

describe("admission/cedar/folded", () => {
  it.each([
    { name: "code before it", text: `${A} // ${B}` },
    { name: "words between", text: `// nobody pulls: ${B}` },
    { name: "words behind", text: `// ${B} until Friday` },
    { name: "a second rule", text: `// ${A} ${B}` },
    { name: "a second comment", text: `// ${A} // ${B}` },
    {
      name: "a second rule, the first without its end",
      text: `//permit (x) ${B}`,
    },
    { name: "an annotation and words", text: `// all @id("a//b") ${B}` },
    { name: "a quote that does not end", text: `// 5" of ${B}` },
    {
      name: "a string with a comment's sign before it",
      text: `${URL_RULE} // ${B}`,
    },
    {
      name: "a rule that began on another line",
      text: `permit (principal,\r\naction, resource); // ${B}`,
    },
    {
      name: "tabs and no blanks",
      text: `${A}\t//\tno:\tforbid(principal,action,resource);`,
    },
    { name: "more lines behind it", text: `// all ${B}\n${A}\r// ${A}\r\n` },
  ])("finds a rule behind // with $name", ({ text }) => {
    expect(foldedProblem(text, "composition")).toMatch(
      /^line \d: a rule follows "\/\/" and is treated as a comment: the text was probably folded, write "compositionPolicy: \|"/,
    );
  });

  it.each([
    { name: "no comment", text: `${A} ${B} ${URL_RULE}` },
    { name: "a rule that was commented out", text: `${A}\n// ${B}\n${A}` },
    { name: "one that was so twice", text: `//// // ${B} //` },
    {
      name: "one with annotations",
      text: `//@id("a;b // \\"c") @note\t@x ( "" ) ${B}\r\n${A}`,
    },
    { name: "one with a URL", text: `\t // ${URL_RULE}\t\r${A}` },
    {
      name: "one over many lines",
      text: `${A}\n// forbid (principal,\n//   action, resource)\n// when { true };`,
    },
    { name: "a comment behind code", text: `${A} // everybody; see "b"\n${B}` },
    {
      name: "a sentence that permits",
      text: `${A} // we permit (some) things;\n`,
    },
    { name: "a rule in a string", text: `@id("// all ${A}") ${A}` },
  ])("has nothing against $name", ({ text }) => {
    expect(foldedProblem(text, "composition")).toBeNull();
  });

  it("names the line, and tells an operator where it is written", () => {
    expect(foldedProblem(`${A}\r\n\n// all ${B}`, "operator")).toMatch(
      /^line 3: .* write it behind "\|" in its ConfigMap, not behind ">"; /,
    );
  });

  it("reads a megabyte of anything at once", () => {
    const million = (text: string) => text.repeat(1_000_000 / text.length);
    for (const text of [
      '"',
      "/",
      '\\"',
      "// permit (",
      "@a ",
      " ",
      "\r",
      '"\\',
    ])
      expect(foldedProblem(`// "${million(text)}`, "operator")).toBeNull();
  });

  describe("with lines of all kinds", () => {
    let cedar: Cedar;
    beforeAll(async () => {
      ({ cedar } = await loadCedar());
    });

    const string = fc
      .string({
        unit: fc.constantFrom("//", ";", '"', "\\", "\n", " ", "é", B),
      })
      .map((text) => JSON.stringify(text));
    const rule = fc
      .tuple(fc.constantFrom("permit", "forbid"), string, string)
      .map(
        ([effect, id, path]) =>
          `@id(${id}) ${effect} (principal, action == Action::"grantEgress", resource) when { context.path == ${path} };`,
      );
    const line = fc.oneof(
      rule.map((text) => ({ kind: "rule", text })),
      rule.map((text) => ({ kind: "commented out", text: `// ${text}` })),
      // Not an empty one: joined to a rule, it is one that was commented out.
      fc
        .constantFrom("// who: ops; what", '// "', "// permit nothing;")
        .map((text) => ({ kind: "words", text })),
    );
    const lines = fc.array(line, { maxLength: 5 });
    const rulesIn = (text: string) => {
      const parts = cedar.policySetTextToParts(text);
      return parts.type === "success" ? parts.policies.length : parts.errors;
    };

    it("finds a rule that Cedar loses when they are joined, and none before", () => {
      let found = 0;
      fc.assert(
        fc.property(lines, fc.constantFrom("\n", "\r\n", "\r"), (all, end) => {
          const texts = all.map(({ text }) => text);
          const count = all.filter(({ kind }) => kind === "rule").length;
          const [written, folded] = [texts.join(end), texts.join(" ")];

          expect(rulesIn(written)).toBe(count);
          expect(foldedProblem(written, "composition")).toBeNull();
          if (rulesIn(folded) === count) return;
          expect(foldedProblem(folded, "composition")).not.toBeNull();
          found += 1;
        }),
        { numRuns: 300, seed: 11 },
      );
      expect(found).toBeGreaterThan(50);
    });
  });
});
