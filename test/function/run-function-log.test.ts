import type { JsonObject } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import { EngineError } from "../../src/engine/index.js";
import { Severity } from "../../src/gen/run_function_pb.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  recordingLogger,
  recordingMetrics,
  requestBytes,
  responseBytes,
  withoutDebug,
} from "./fixtures.js";

const bucket: JsonObject = {
  apiVersion: "example.org/v1",
  kind: "XBucket",
  metadata: { name: "my-bucket", namespace: "default" },
};

function requestOf(resource: JsonObject | undefined, input = greeterInput) {
  return requestBytes({
    meta: { tag: "a-tag" },
    input,
    ...(resource && { observed: { composite: { resource } } }),
  });
}

/**
 * Returns the log lines and metrics of a request whose module logs one line and then calls `end`.
 */
async function linesOf(
  bytes: Uint8Array,
  end: () => Promise<Uint8Array> = () => Promise.resolve(new Uint8Array()),
) {
  const { logger, lines } = recordingLogger();
  const metrics = recordingMetrics();
  const engine = fakeEngine((request) => {
    request.logger.info({}, "guest log");
    return end();
  });
  await pipelineAround(engine, { logger, metrics })(bytes, openScope());
  return {
    lines: withoutDebug(lines),
    first: lines[0],
    counted: metrics.counted,
  };
}

describe("function/run-function log", () => {
  it("names the XR at debug level before the Input is read", async () => {
    const { first } = await linesOf(requestOf(bucket, { kind: "Invalid" }));

    expect(first).toEqual({
      level: "debug",
      message: "call started",
      fields: { tag: "a-tag", xr: "XBucket/default/my-bucket", call: 1 },
    });
  });

  it.each([
    {
      name: "a refusal",
      bytes: requestOf(bucket, { ...greeterInput, modul: {} }),
      messages: ["request refused"],
    },
    {
      name: "a failure",
      end: () => Promise.reject(new EngineError("run-trap", "it trapped")),
      messages: ["guest log", "request failed"],
    },
    {
      name: "an internal error",
      end: () => Promise.reject(new TypeError("boom")),
      messages: ["guest log", "internal error"],
    },
    {
      name: "a fatal result",
      end: () =>
        Promise.resolve(
          responseBytes({
            results: [{ severity: Severity.FATAL, message: "no quota" }],
          }),
        ),
      messages: ["guest log", "the module returned a fatal result"],
    },
  ])(
    "includes the tag and XR in every log line for $name",
    async ({ bytes, end, messages }) => {
      const { lines } = await linesOf(bytes ?? requestOf(bucket), end);

      expect(lines.map(({ message }) => message)).toEqual(messages);
      for (const { fields } of lines)
        expect(fields).toMatchObject({
          tag: "a-tag",
          xr: "XBucket/default/my-bucket",
        });
    },
  );

  it.each([
    {
      name: "a cluster-scoped XR",
      resource: { ...bucket, metadata: { name: "my-bucket" } },
      want: "XBucket/my-bucket",
    },
    {
      name: "a claim's XR, without the claim's namespace",
      resource: {
        ...bucket,
        metadata: { name: "my-bucket-x7" },
        spec: { claimRef: { namespace: "team-a", name: "my-bucket" } },
      },
      want: "XBucket/my-bucket-x7",
    },
    {
      name: "an XR without a name",
      resource: { ...bucket, metadata: { generateName: "b-" } },
      want: "XBucket",
    },
    { name: "an Operation, which has no XR", resource: undefined },
    {
      name: "a name with control characters",
      resource: { ...bucket, metadata: { name: 'a\n{"level":"error"}\u202e' } },
      want: 'XBucket/a\\u{a}{"level":"error"}\\u{202e}',
    },
    {
      name: "a multi-megabyte name",
      resource: { ...bucket, metadata: { name: "n".repeat(3_000_000) } },
    },
    {
      name: "a long name",
      resource: { kind: "X", metadata: { name: "n".repeat(500) } },
      want: `X/${"n".repeat(398)}…`,
    },
    {
      name: "a non-string name and namespace",
      resource: { ...bucket, metadata: { name: 7, namespace: ["a"] } },
      want: "XBucket",
    },
  ])("formats the xr log field for $name", async ({ resource, want }) => {
    const { lines } = await linesOf(requestOf(resource));

    expect(lines[0]?.fields["xr"]).toBe(want);
    expect(lines[0]?.fields["tag"]).toBe("a-tag");
  });

  it("logs and counts only the first fatal result of a module", async () => {
    const results = [
      { severity: Severity.WARNING, message: "soon full" },
      { severity: Severity.FATAL, message: "no quota\nfor team-a" },
      { severity: Severity.FATAL, message: "and no room" },
    ];
    const returning = (count: number) => () =>
      Promise.resolve(responseBytes({ results: results.slice(0, count) }));

    const warned = await linesOf(requestOf(bucket), returning(1));
    const ended = await linesOf(requestOf(bucket), returning(3));

    expect(warned.counted).toEqual(["ok"]);
    expect(warned.lines).toHaveLength(1);
    expect(ended.counted).toEqual(["fatal"]);
    expect(ended.lines[1]).toMatchObject({
      level: "warn",
      fields: {
        module: "Path greeter.wasm",
        digest: `sha256:${"0".repeat(64)}`,
        reason: "no quota\\u{a}for team-a",
      },
    });
  });
});
