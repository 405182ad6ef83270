import { describe, expect, it } from "vitest";

import { describeSource } from "../../src/common/describe-source.js";
import { sourceParsers } from "../support/source-parsers.js";
import { tagged } from "../loader/loading.js";

const digest = `sha256:${"a".repeat(64)}` as const;

function urlOf(text: string) {
  const parsed = sourceParsers.parseHttpUrl(text);
  if (parsed.kind === "error") throw new Error(parsed.message);
  return parsed.value;
}

describe("describe-source", () => {
  it.each([
    {
      name: "a path with special characters escaped",
      source: { type: "Path", path: "a\n\u202eb.wasm", manifestPath: "m.yaml" },
      want: "Path a\\u000a\\u202eb.wasm",
    },
    {
      name: "an OCI reference in canonical form",
      source: tagged(`alpine:3@${digest}`, { credentials: "hunter2" }),
      want: `OCI index.docker.io/library/alpine:3@${digest}`,
    },
    {
      name: "a URL without its query string, which may contain a secret",
      source: {
        type: "HTTP",
        url: urlOf("https://Files.example.com/m.wasm?sig=hunter2"),
        digest,
        manifest: null,
      },
      want: "HTTP https://files.example.com/m.wasm",
    },
  ] satisfies {
    name: string;
    source: Parameters<typeof describeSource>[0];
    want: string;
  }[])("describes $name", ({ source, want }) => {
    expect(describeSource(source)).toBe(want);
  });
});
