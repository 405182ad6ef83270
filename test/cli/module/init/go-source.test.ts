import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { withoutLiterals } from "../../../../src/cli/module/init/go-source.js";

describe("cli/module/init/go-source withoutLiterals", () => {
  it("preserves offsets and lines in arbitrary source, and never throws", async () => {
    const token = fc.constantFrom(
      "a",
      '"',
      "`",
      "'",
      "\\",
      "//",
      "/*",
      "*/",
      "\n",
      "😀",
      " ",
    );
    await fc.assert(
      fc.property(fc.string({ unit: token, maxLength: 40 }), (source) => {
        const lengths = (text: string) =>
          text.split("\n").map((line) => line.length);

        expect(lengths(withoutLiterals(source))).toEqual(lengths(source));
      }),
    );
  });
});
