import { describe, expect, it } from "vitest";

import { toManifestLayer } from "../../../../src/admission/index.js";
import {
  annotationsOf,
  parseAnnotations,
} from "../../../../src/cli/module/push/annotations.js";

const PREFIX = "org.opencontainers.image.";
const created = new Date(Date.UTC(2026, 0, 2, 3, 4, 5));

describe("cli/module/push/annotations", () => {
  it("splits each annotation at the first =", () => {
    expect(parseAnnotations(["a.b/c=d=e f", "empty=", "x=\n"])).toEqual({
      kind: "ok",
      value: new Map([
        ["a.b/c", "d=e f"],
        ["empty", ""],
        ["x", "\n"],
      ]),
    });
  });

  it.each([
    {
      name: "a value without =",
      texts: ["key"],
      want: 'expected key=value, got "key"',
    },
    {
      name: "an empty key",
      texts: ["=v"],
      want: 'expected key=value, got "=v"',
    },
    { name: "a space in a key", texts: ["a b=c"], want: 'got "a b=c"' },
    {
      name: "a control character in a key",
      texts: ["a\u202e=c"],
      want: 'got "a\\u202e=c"',
    },
    {
      name: "a duplicate key",
      texts: ["a=1", "a=2"],
      want: 'duplicate key "a"',
    },
    {
      name: "the creation time annotation",
      texts: [`${PREFIX}created=1970-01-01T00:00:00Z`],
      want: "SOURCE_DATE_EPOCH",
    },
    {
      name: "annotations that total more than 65,536 characters",
      texts: [`a=${"x".repeat(32_768)}`, `b=${"x".repeat(32_768)}`],
      want: "expected at most 65536 characters, got 65538",
    },
  ])("refuses $name", ({ texts, want }) => {
    const parsed = parseAnnotations(texts);

    expect(parsed).toMatchObject({
      kind: "error",
      message: expect.stringContaining(want) as string,
    });
  });

  it("accepts annotations that total exactly 65,536 characters", () => {
    const texts = [`a=${"x".repeat(65_535)}`];

    expect(parseAnnotations(texts).kind).toBe("ok");
  });

  it("sets the creation time and the manifest's metadata", () => {
    const annotations = annotationsOf({
      given: new Map([["mine", "1"]]),
      created,
      wasmFile: "out/greeter.wasm",
      manifest: manifest(
        "name: Greeter\ndescription: |\n  Greets.\n  Twice.\nversion: v1.2.3\nsource: https://example.com\n",
      ),
    });

    expect(Object.fromEntries(annotations)).toEqual({
      [`${PREFIX}created`]: "2026-01-02T03:04:05.000Z",
      [`${PREFIX}title`]: "Greeter",
      [`${PREFIX}description`]: "Greets.\nTwice.",
      [`${PREFIX}version`]: "1.2.3",
      [`${PREFIX}source`]: "https://example.com",
      mine: "1",
    });
  });

  it("lets --annotation override the manifest", () => {
    const annotations = annotationsOf({
      given: new Map([
        [`${PREFIX}title`, "mine"],
        [`${PREFIX}description`, "mine, too"],
      ]),
      created,
      wasmFile: "greeter.wasm",
      manifest: manifest("name: greeter\ndescription: Greets.\n"),
    });

    expect(Object.fromEntries(annotations)).toMatchObject({
      [`${PREFIX}title`]: "mine",
      [`${PREFIX}description`]: "mine, too",
    });
  });

  it.each([
    { name: "no manifest", of: null },
    { name: "a manifest without metadata", of: manifest("") },
  ])("sets only the creation time and file name with $name", ({ of }) => {
    const annotations = annotationsOf({
      given: new Map(),
      created,
      wasmFile: "greeter.wasm",
      manifest: of,
    });

    expect(Object.fromEntries(annotations)).toEqual({
      [`${PREFIX}created`]: "2026-01-02T03:04:05.000Z",
      [`${PREFIX}title`]: "greeter.wasm",
    });
  });
});

function manifest(text: string) {
  const read = toManifestLayer(Buffer.from(`abi: 1\n${text}`));
  if (read.kind === "ok") return read.value;
  throw new Error(read.message);
}
