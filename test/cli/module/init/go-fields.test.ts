import fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  missingFields,
  withoutLiterals,
} from "../../../../src/cli/module/init/go-fields.js";

const DECLARATION = `
	fnv1.UnimplementedFunctionRunnerServiceServer

	log logging.Logger
	ttl, grace time.Duration
	fs.FS
`;
const MODULE = "&Function{log: wasmfn.Logger()}";

const missing = (source: string, module = MODULE) =>
  missingFields("Function", DECLARATION, module, [["main.go", source]]).map(
    ({ name, line }) => `${name}:${line}`,
  );

describe("cli/module/init/go-fields missingFields", () => {
  it.each([
    [
      "a keyed literal",
      "Serve(&Function{\n\tlog: log,\n\tttl: c.TTL,\n\tFS: &osFS{root: f(a, b)},\n})",
      ["ttl:3", "FS:4"],
    ],
    [
      "CRLF line ends",
      "Serve(&Function{\r\n\tlog: log,\r\n\tttl: 1,\r\n})",
      ["ttl:3"],
    ],
    [
      "a positional literal",
      "Function{fnv1.Unimplemented{}, log, 1, 2, files}",
      ["ttl:1", "grace:1", "FS:1"],
    ],
    [
      "assignments",
      "func main() {\n\tf := new(Function)\n\tf.ttl = 1\n\tif f.grace == 0 {}\n\tc.other = 2\n}",
      ["ttl:3"],
    ],
    [
      "a constructor",
      "func New() *Function{\n\treturn &Function{grace: 1}\n}",
      ["grace:2"],
    ],
    [
      "comments and strings",
      '// Function{ttl: 1}\n/* Function{ttl: 1} */ f("Function{ttl: 1}", `\nFunction{ttl: 1}`, \'"\')\nFunction{log: "}, ttl: 1"}',
      [],
    ],
    ["other types", "other.Function{ttl: 1}; MyFunction{ttl: 1}", []],
    ["a method's assignment", "func (f *Function) Reset() { f.ttl = 0 }", []],
  ])(
    "lists the fields that main.go sets and module.go omits, when main.go has %s",
    (_, source, expected) => {
      expect(missing(source)).toEqual(expected);
    },
  );

  it("omits fields that an edited module.go sets, but not those it only mentions", () => {
    const module =
      "// TODO: grace\nfn := &Function{log: nil}\nfn.ttl = time.Minute";

    expect(missing("&Function{ttl: 1, grace: 2}", module)).toEqual(["grace:1"]);
  });

  it("preserves offsets and lines in arbitrary source, and never throws", () => {
    const token = fc.constantFrom(
      "Function{",
      "}",
      "(",
      ",",
      "ttl:",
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
    fc.assert(
      fc.property(fc.string({ unit: token, maxLength: 40 }), (source) => {
        const lengths = (text: string) =>
          text.split("\n").map((line) => line.length);

        expect(lengths(withoutLiterals(source))).toEqual(lengths(source));
        expect(missing(source).length).toBeLessThanOrEqual(3);
      }),
    );
  });
});
