import { describe, expect, it } from "vitest";

import { toManifestLayer } from "../../../src/admission/manifest/manifest-layer.js";

describe("admission/manifest/manifest-layer", () => {
  it("converts the file to JSON, keeping field order", () => {
    const text = `\
# A comment.
version: v1.2.3
abi: 2
requires: { credentials: [yes, "1"] }
config: { schema: { minimum: 1.5, const: null } }
`;

    const read = toManifestLayer(Buffer.from(text));

    expect(read).toMatchObject({
      kind: "ok",
      value: {
        manifest: { version: "1.2.3", requires: { credentials: ["yes", "1"] } },
      },
    });
    expect(read.kind === "ok" && String(read.value.layerBytes)).toBe(
      '{"version":"v1.2.3","abi":2,"requires":{"credentials":["yes","1"]},"config":{"schema":{"minimum":1.5,"const":null}}}',
    );
  });

  it.each([
    { name: "no abi", text: "name: a", want: "abi is required" },
    {
      name: "an unknown field, which only a layer may have",
      text: "abi: 1\nnew: 1",
      want: "unknown field new, expected one of name, version, description, abi, contract, source, minRuntime, requires, composes, fallbacks, snapshot, config",
    },
    {
      name: "a list as its root",
      text: "[]",
      want: "expected an object, got a list",
    },
  ])("refuses a file with $name", ({ text, want }) => {
    expect(toManifestLayer(Buffer.from(text))).toEqual({
      kind: "error",
      message: want,
    });
  });

  it("refuses a file that exceeds the size limit only as JSON", () => {
    // Each of these characters takes two bytes in YAML and six in JSON.
    const text = `abi: 1\nconfig:\n  schema:\n    const: "${"\\a".repeat(12_000)}"\n`;

    expect(toManifestLayer(Buffer.from(text))).toEqual({
      kind: "error",
      message: expect.stringMatching(
        /^as JSON, it is \d+ bytes long, expected at most 65536/,
      ) as string,
    });
  });
});
