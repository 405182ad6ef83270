import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { inputOf, jsonLines, validate } from "./fixtures.js";
import { dirOf } from "../../support/harness/workspace.js";

/** Each line with a validation error has the comment "wrong". */
const FILE = `\
# A handwritten file.
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata:
  name: things
x-input: &base
  apiVersion: wasm.fn.crossplane.io/v1
  kind: Input
  sandbox: {} # wrong
spec:
  pipeline:
    - step: a
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module:
          type: OCI
          oci: # wrong: it has no ref
            expectedDigest: sha256:0 # wrong
        limits:
          { "timeout": 5s,
\t"memory": "12 MB" } # wrong
        compositionPolicy: | # wrong
          permit (principal);
    - step: no-input # wrong
      functionRef: { name: function-wasm }
    - step: merged
      functionRef: { name: function-wasm }
      input:
        <<: *base
        module: { type: Path, path: a.wasm }
---

---
apiVersion: v1
kind: List
items:
  - apiVersion: ops.crossplane.io/v1alpha1
    kind: CronOperation
    metadata: { name: nightly }
    spec:
      operationTemplate:
        spec:
          pipeline:
            - step: b
              functionRef: { name: function-wasm }
              input:
                apiVersion: wasm.fn.crossplane.io/v1
                kind: Inputs # wrong
                module:
                  type: OCI
                  from: spec.module
                  allowEmpty: "no" # wrong
                compositionPolicy: permit (principal, action, resource);
  - apiVersion: wasm.fn.crossplane.io/v1
    kind: Input
    config: text # wrong
    modul: # wrong
      type: Path
      path: "" # wrong
---
apiVersion: wasm.fn.crossplane.io/v1
kind: Input
"module": {"type": "Path", "path": "a.wasm",
  "url": "hunter2"} # wrong
`;

const wrongLines = (text: string): number[] =>
  text
    .split("\n")
    .flatMap((line, i) => (line.includes("wrong") ? [i + 1] : []));

interface ReportedError {
  readonly code: string;
  readonly field: string | null;
  readonly line: number;
}

/** Returns the validation errors of all steps in a file. */
async function errorsIn(
  content: string | Uint8Array,
  ...flags: string[]
): Promise<ReportedError[]> {
  const dir = dirOf({ "f.yaml": content });
  const { stdout, stderr } = await validate([
    join(dir, "f.yaml"),
    "--module-dir=/modules",
    "--output=json",
    ...flags,
  ]);
  expect(stderr).toBe("");
  return jsonLines(stdout).flatMap(
    ({ mistakes }) => mistakes as ReportedError[],
  );
}

async function linesIn(content: string | Uint8Array): Promise<number[]> {
  const lines = (await errorsIn(content)).map(({ line }) => line);
  return lines.sort((a, b) => a - b);
}

const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");

describe("cli/validate errors", () => {
  it.each([
    { name: "as UTF-8", save: (text: string) => text },
    {
      name: "with a byte order mark and CRLF",
      save: (text: string) => `\ufeff${text.replaceAll("\n", "\r\n")}`,
    },
    { name: "in little-endian UTF-16", save: utf16 },
    {
      name: "in big-endian UTF-16",
      save: (text: string) => utf16(text).swap16(),
    },
    {
      name: "with a byte order mark before each document",
      save: (text: string) => text.replaceAll("---\n", "---\n\ufeff"),
    },
  ])(
    "reports the line of every error in a file saved $name",
    async ({ save }) => {
      expect(await linesIn(save(FILE))).toEqual(wrongLines(FILE));
    },
  );

  it("reports error lines in JSON and in a JSON stream", async () => {
    const input = {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: { type: "Path", path: "a.wasm", wrong: 1 },
      limits: { timeout: "wrong" },
    };
    const text = `${JSON.stringify(input, null, 2)}\n`;

    for (const content of [text, text + text])
      expect(await linesIn(content)).toEqual(wrongLines(content));
  });

  it("omits the field path when a key is not a plain field name", async () => {
    const mistakes = await errorsIn(
      JSON.stringify(inputOf({ "modul?": { type: "Path" } })),
    );

    expect(mistakes).toMatchObject([
      { code: "field-unknown", field: null },
      { code: "input-invalid", field: null },
    ]);
  });

  it("reports both a missing module.from field and a missing configFrom field", async () => {
    const input = inputOf({
      module: { type: "OCI", from: "spec.module" },
      compositionPolicy: "permit (principal, action, resource);",
      configFrom: "spec.config",
    });
    const xr = { apiVersion: "example.org/v1", kind: "XThing", spec: {} };
    const dir = dirOf({ "xr.yaml": JSON.stringify(xr) });

    expect(
      await errorsIn(JSON.stringify(input), `--xr=${join(dir, "xr.yaml")}`),
    ).toMatchObject([
      { code: "from-unset", field: "module.from" },
      { code: "config-unset", field: "configFrom" },
    ]);
  });

  it("with --resolve, reports both an invalid config and a refused requirement", async () => {
    const modules = dirOf({
      "m.wasm": "module",
      "m.yaml":
        "abi: 1\nconfig: {schema: {properties: {size: {type: integer}}}}\nrequires: {credentials: [db]}\n",
    });
    const input = inputOf({
      module: { type: "Path", path: "m.wasm", manifestPath: "m.yaml" },
      config: { size: "large" },
    });

    expect(
      await errorsIn(
        JSON.stringify(input),
        "--resolve",
        `--module-dir=${modules}`,
      ),
    ).toMatchObject([
      { code: "config-invalid", field: "config" },
      { code: "operator-policy-missing", field: "module.path" },
    ]);
  });
});
