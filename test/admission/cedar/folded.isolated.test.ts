import * as fc from "fast-check";
import { beforeAll, describe, expect, it } from "vitest";

import { type Cedar, loadCedar } from "../../../src/admission/cedar/cedar.js";
import { foldedProblem } from "../../../src/admission/cedar/folded.js";

const A = "permit (principal, action, resource);";
const B = 'forbid (principal, action == Action::"pullModule", resource);';
const URL_RULE =
  'permit (principal, action, resource == Repository::"https://a.test//b;");';

describe("admission/cedar/folded", () => {
  it.each([
    { name: "code before the comment", text: `${A} // ${B}` },
    { name: "prose before the rule", text: `// nobody pulls: ${B}` },
    { name: "prose after the rule", text: `// ${B} until Friday` },
    { name: "a second rule", text: `// ${A} ${B}` },
    { name: "a second comment", text: `// ${A} // ${B}` },
    {
      name: "an unterminated rule before the comment",
      text: `//permit (x) ${B}`,
    },
    { name: "prose and an annotation", text: `// all @id("a//b") ${B}` },
    { name: "an unclosed quote", text: `// 5" of ${B}` },
    {
      name: "an earlier string that contains //",
      text: `${URL_RULE} // ${B}`,
    },
    {
      name: "an earlier rule that spans lines",
      text: `permit (principal,\r\naction, resource); // ${B}`,
    },
    {
      name: "tabs instead of spaces",
      text: `${A}\t//\tno:\tforbid(principal,action,resource);`,
    },
    {
      name: "further lines after the comment",
      text: `// all ${B}\n${A}\r// ${A}\r\n`,
    },
  ])("detects a rule swallowed by a // comment with $name", ({ text }) => {
    expect(foldedProblem(text, "composition")).toMatch(
      /^line \d: a rule follows "\/\/" and is treated as a comment: the text was probably folded, write "compositionPolicy: \|"/,
    );
  });

  it.each([
    { name: "a policy without comments", text: `${A} ${B} ${URL_RULE}` },
    { name: "a commented-out rule", text: `${A}\n// ${B}\n${A}` },
    { name: "a rule that is commented out twice", text: `//// // ${B} //` },
    {
      name: "a commented-out rule with annotations",
      text: `//@id("a;b // \\"c") @note\t@x ( "" ) ${B}\r\n${A}`,
    },
    {
      name: "a commented-out rule with a URL",
      text: `\t // ${URL_RULE}\t\r${A}`,
    },
    {
      name: "a commented-out multi-line rule",
      text: `${A}\n// forbid (principal,\n//   action, resource)\n// when { true };`,
    },
    {
      name: "a trailing comment without a rule",
      text: `${A} // everybody; see "b"\n${B}`,
    },
    {
      name: 'a comment whose prose contains "permit"',
      text: `${A} // we permit (some) things;\n`,
    },
    { name: "a rule inside a string", text: `@id("// all ${A}") ${A}` },
  ])("accepts $name", ({ text }) => {
    expect(foldedProblem(text, "composition")).toBeNull();
  });

  it("reports the line, with ConfigMap advice for an operator policy", () => {
    expect(foldedProblem(`${A}\r\n\n// all ${B}`, "operator")).toMatch(
      /^line 3: .* use "\|" instead of ">" in its ConfigMap; /,
    );
  });

  it("scans 1 MB of pathological input without hanging", () => {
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

  describe("with generated policies", () => {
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
      // Generate no empty comments: joined to a rule, an empty comment would look like a
      // deliberately commented-out rule.
      fc
        .constantFrom("// who: ops; what", '// "', "// permit nothing;")
        .map((text) => ({ kind: "words", text })),
    );
    const lines = fc.array(line, { maxLength: 5 });
    const rulesIn = (text: string) => {
      const parts = cedar.policySetTextToParts(text);
      return parts.type === "success" ? parts.policies.length : parts.errors;
    };

    it("detects every policy that loses a rule when its lines are joined, and accepts the original", async () => {
      let found = 0;
      await fc.assert(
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
