import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { withDigests } from "../../../src/cli/pin/compositions.js";
import {
  findModules,
  readCompositionText,
} from "../../../src/cli/pin/named-modules.js";
import { createSkipCounter } from "../../../src/cli/files/directories/skipped.js";
import { selectByInput } from "../../../src/cli/files/objects/steps.js";
import { createSourceParsers } from "../../../src/loader/index.js";

const OLD = `sha256:${"0".repeat(64)}`;
const NEW = `sha256:${"a1".repeat(32)}`;
const OTHER = `sha256:${"b2".repeat(32)}`;
const parsers = createSourceParsers({
  insecureHosts: [],
  tokenServers: new Map(),
  registryCas: new Map(),
});

function read(text) {
  const skipped = createSkipCounter();
  const content = readCompositionText("f.yaml", text, skipped);
  const selector = selectByInput(content.containers);
  const { modules } = findModules(content, selector, skipped, parsers);
  return { choice: selector, modules };
}

/** Pins the modules in a YAML text to `digests` in order, or to NEW by default. */
function pinned(text, digests = []) {
  const { choice: selector, modules } = read(text);
  return withDigests(
    { name: "f.yaml", text },
    modules,
    modules.map((_, i) => digests[i] ?? NEW),
    selector,
    parsers,
  );
}

/** An Input with the given YAML as its `oci` field. */
const input = (oci) =>
  `apiVersion: wasm.fn.crossplane.io/v1\nkind: Input\nmodule:\n  type: OCI\n  oci:${oci}`;

describe("cli/pin/compositions", () => {
  it.each([
    {
      of: "a block mapping with a comment after ref",
      before: "\n    ref: r.io/a:v1 # the greeter\n    credentials: c\n",
      after: `\n    ref: r.io/a:v1 # the greeter\n    expectedDigest: ${NEW}\n    credentials: c\n`,
    },
    {
      of: "a block mapping with quoted keys",
      before: '\n    "ref": "r.io/a:v1"\n',
      after: `\n    "ref": "r.io/a:v1"\n    "expectedDigest": "${NEW}"\n`,
    },
    {
      of: "a file without a final newline",
      before: "\n    ref: 'r.io/a:v1'",
      after: `\n    ref: 'r.io/a:v1'\n    expectedDigest: '${NEW}'`,
    },
    {
      of: "a file with CRLF line endings",
      before: "\r\n    ref: r.io/a:v1\r\n    # end\r\n",
      after: `\r\n    ref: r.io/a:v1\r\n    expectedDigest: ${NEW}\r\n    # end\r\n`,
    },
    {
      of: "a mapping whose ref is a folded scalar",
      before: "\n    ref: >-\n      r.io/a:v1\n    credentials: c\n",
      after: `\n    ref: >-\n      r.io/a:v1\n    expectedDigest: ${NEW}\n    credentials: c\n`,
    },
    {
      of: "an outdated expectedDigest",
      before: `\n    expectedDigest:   '${OLD}'   # pinned\n    ref: r.io/a:v1\n`,
      after: `\n    expectedDigest:   '${NEW}'   # pinned\n    ref: r.io/a:v1\n`,
    },
    {
      of: "an empty expectedDigest",
      before: "\n    ref: r.io/a:v1\n    expectedDigest: # to do\n",
      after: `\n    ref: r.io/a:v1\n    expectedDigest: ${NEW} # to do\n`,
    },
    {
      of: "an expectedDigest with placeholder text",
      before: '\n    ref: r.io/a:v1\n    expectedDigest: "TODO"\n',
      after: `\n    ref: r.io/a:v1\n    expectedDigest: "${NEW}"\n`,
    },
    {
      of: "a ref that has a digest",
      before: `\n    ref: "r.io/a:v1@${OLD}" # v1\n`,
      after: `\n    ref: "r.io/a:v1@${NEW}" # v1\n`,
    },
    {
      of: "both ref and expectedDigest",
      before: `\n    ref: r.io/a:v1@${OLD}\n    expectedDigest: ${OLD}\n`,
      after: `\n    ref: r.io/a:v1@${NEW}\n    expectedDigest: ${NEW}\n`,
    },
    {
      of: "a flow mapping",
      before: " {ref: r.io/a:v1, credentials: c} # in short\n",
      after: ` {ref: r.io/a:v1, expectedDigest: ${NEW}, credentials: c} # in short\n`,
    },
    {
      of: "compact JSON",
      before: ' {"ref":"r.io/a:v1"}\n',
      after: ` {"ref":"r.io/a:v1","expectedDigest":"${NEW}"}\n`,
    },
    {
      of: "a null expectedDigest in JSON",
      before: ' {"ref":"r.io/a:v1","expectedDigest":null}\n',
      after: ` {"ref":"r.io/a:v1","expectedDigest":"${NEW}"}\n`,
    },
    {
      of: "multi-line JSON with a field after ref",
      before:
        ' {\n      "ref": "r.io/a:v1",\n      "credentials": "c"\n    }\n',
      after: ` {\n      "ref": "r.io/a:v1",\n      "expectedDigest": "${NEW}",\n      "credentials": "c"\n    }\n`,
    },
    {
      of: "a multi-line flow mapping that ends with ref",
      before: " {\n      ref: r.io/a:v1 # last\n    }\n",
      after: ` {\n      ref: r.io/a:v1, # last\n      expectedDigest: ${NEW}\n    }\n`,
    },
  ])("writes the digest into $of", ({ before, after }) => {
    expect(pinned(input(before))).toBe(input(after));
  });

  it("accounts for byte order marks between documents", () => {
    const text = (oci) => `${input(oci)}---\n\uFEFF${input(oci)}`;

    expect(pinned(text("\n    ref: r.io/a:v1\n"))).toBe(
      text(`\n    ref: r.io/a:v1\n    expectedDigest: ${NEW}\n`),
    );
  });

  it("pins each value of a JSON stream", () => {
    const value = (fields) =>
      `{"apiVersion":"wasm.fn.crossplane.io/v1","kind":"Input","module":{"oci":{"ref":"r.io/a:v1"${fields}}}}\n`;

    expect(pinned(value("") + value(""), [NEW, OTHER])).toBe(
      value(`,"expectedDigest":"${NEW}"`) +
        value(`,"expectedDigest":"${OTHER}"`),
    );
  });

  it("edits a module only once when aliases repeat it", () => {
    const composition = (oci) => `\
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
spec:
  mode: Pipeline
  pipeline:
    - step: one
      functionRef: { name: wasm }
      input: &input
        apiVersion: wasm.fn.crossplane.io/v1
        module: &module
          type: OCI
          oci:
            ref: r.io/a:v1
${oci}    - step: two
      functionRef: { name: wasm }
      input: *input
    - step: three
      functionRef: { name: wasm }
      input: { apiVersion: wasm.fn.crossplane.io/v1, module: *module }
    - step: four
      functionRef: { name: wasm }
      input:
        <<: *input
        config: {}
`;

    expect(pinned(composition(""))).toBe(
      composition(`            expectedDigest: ${NEW}\n`),
    );
  });

  it("edits the anchor when expectedDigest is an alias", () => {
    const text = (digest) => `\
apiVersion: wasm.fn.crossplane.io/v1
kind: Input
metadata: { name: a, annotations: { pinned: &digest ${digest} } }
module: { type: OCI, oci: { ref: "r.io/a:v1", expectedDigest: *digest } }
`;

    expect(pinned(text(OLD))).toBe(text(NEW));
  });

  it.each([
    {
      of: "an anchored digest that two modules share",
      text: `\
apiVersion: v1
kind: List
items:
  - apiVersion: wasm.fn.crossplane.io/v1
    module: { oci: { ref: "r.io/a:v1", expectedDigest: &digest ${OLD} } }
  - apiVersion: wasm.fn.crossplane.io/v1
    module: { oci: { ref: "r.io/b:v1", expectedDigest: *digest } }
`,
    },
    {
      of: "a ref that comes from a merge key",
      text: `\
apiVersion: wasm.fn.crossplane.io/v1
metadata: &base { ref: "r.io/a:v1" }
module:
  oci:
    <<: *base
    credentials: c
`,
    },
  ])("refuses to edit $of", ({ text }) => {
    expect(() => pinned(text, [NEW, OTHER])).toThrow(
      /^f\.yaml:\d+: Input: cannot change this digest alone, because an anchor or a merge key/,
    );
  });

  it("leaves modules unchanged when no digest is supplied for them", () => {
    const text = `${input("\n    ref: r.io/a:v1\n")}---\n${input("\n    ref: r.io/b:v1\n")}`;
    const { choice: selector, modules } = read(text);

    expect(
      withDigests(
        { name: "f.yaml", text },
        modules,
        [null, null],
        selector,
        parsers,
      ),
    ).toBe(text);
  });

  const quote = fc.constantFrom("", '"', "'");
  const blanks = fc.constantFrom(" ", "  ", "    ");
  const comment = fc.constantFrom("", " # a: {b}", "\t# 'quoted\"", "   ");
  const between = fc.array(
    fc.constantFrom("", "# ref: r.io/x:v1", "   # - {", "\t"),
    { maxLength: 2 },
  );
  const fields = fc.record({
    quote,
    keyQuote: quote,
    indent: blanks,
    gap: blanks,
    comment,
    between,
    lineBreak: fc.constantFrom("\n", "\r\n"),
    digest: fc.constantFrom("none", "ref", "expectedDigest", "both"),
    style: fc.constantFrom("block", "flow", "lines"),
    order: fc.boolean(),
    end: fc.constantFrom("", "\n", "\n\n# end\n", "\n...\n", "\n---\na: b\n"),
  });

  it("changes only digests, and is idempotent, in any YAML style", async () => {
    await fc.assert(
      fc.property(
        fc.array(fields, { minLength: 1, maxLength: 3 }),
        (styles) => {
          const text = styles.map(formatInput).join("\n---\n");

          const result = pinned(text);

          expect(
            read(result).modules.map(({ digests }) => new Set(digests)),
          ).toEqual(styles.map(() => new Set([NEW])));
          const replaced = text.replaceAll(OLD, NEW);
          expect(withoutField(result)).toBe(withoutField(replaced));
          if (styles.every(({ digest }) => digest !== "none"))
            expect(result).toBe(replaced);
          expect(pinned(result)).toBe(result);
        },
      ),
    );
  });
});

/** Formats an Input in a generated style. */
function formatInput(style) {
  const { between, comment, digest, gap, indent, keyQuote, lineBreak } = style;
  const field = (name, value) =>
    `${keyQuote}${name}${keyQuote}:${gap}${style.quote}${value}${style.quote}`;
  const hasOwn = ["expectedDigest", "both"].includes(digest);
  const inRef = ["ref", "both"].includes(digest) ? `@${OLD}` : "";
  const own = [
    field("ref", `r.io/a:v1${inRef}`),
    ...(hasOwn ? [field("expectedDigest", OLD)] : []),
    field("credentials", "c"),
  ];
  if (style.order) own.reverse();
  const at = `${indent}${indent}`;
  const oci = {
    block: () => own.flatMap((line) => [...between, `${at}${line}${comment}`]),
    flow: () => [`${at}{ ${own.join(", ")} }${comment}`],
    lines: () => [
      `${at}{`,
      ...own.map((line, i) => `${at} ${line}${i < own.length - 1 ? "," : ""}`),
      `${at}}${comment}`,
    ],
  }[style.style]();
  return [
    "apiVersion: wasm.fn.crossplane.io/v1",
    `module:${comment}`,
    `${indent}oci:`,
    ...oci,
    `config: { ref: r.io/a:v1 }${style.end}`,
  ].join(lineBreak);
}

const FIELD = `(?:\\r?\\n[ \\t]*| *)["']?expectedDigest["']?: *["']?${NEW}`;
/** Matches the `expectedDigest` field with its comma and line break. */
const WITH_FIELD = new RegExp(`,?${FIELD}["']?(?!["']?,)|${FIELD}["']?,`, "g");

function withoutField(text) {
  return text.replace(WITH_FIELD, "");
}
