import { describe, expect, it } from "vitest";
import {
  readErrorText,
  registryErrorText,
  safeErrorText,
} from "../../../src/loader/oci/registry-error-text.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { scriptedSend } from "./scripted-send.js";

const SECRET = "hunter2-of-more-than-sixteen-units";

describe("loader/oci/registry-error-text", () => {
  it.each([
    {
      name: "returns an error's code and message",
      body: errors({ code: "UNAUTHORIZED", message: "sign  in\nfirst" }),
      want: "UNAUTHORIZED: sign in first",
    },
    {
      name: "adds a detail that is a string, or has a message",
      body: errors(
        { code: "A", message: "a", detail: { message: "d".repeat(161) } },
        { code: "B", detail: "unknown type" },
      ),
      want: `A: a: ${"d".repeat(160)}…; B: unknown type`,
    },
    {
      name: "omits a detail that repeats the message or the request",
      body: errors(
        { code: "A", message: "a", detail: "a" },
        { code: "B", detail: [{ Type: "repository" }] },
      ),
      want: "A: a; B",
    },
    {
      name: "returns the first two of three errors",
      body: errors(
        { code: "A", message: "a" },
        { code: "B", message: "b" },
        { code: "C", message: "c" },
      ),
      want: "A: a; B: b",
    },
    {
      name: "handles errors with only a code or only a message",
      body: errors({ code: "DENIED", message: 7 }, { message: "no" }),
      want: "DENIED; no",
    },
    {
      name: "escapes control and bidirectional characters",
      body: errors({ code: "\u202e", message: 'a"\u0007' }),
      want: String.raw`\u202e: a\"\u0007`,
    },
    {
      name: "truncates long codes and messages",
      body: errors({ code: "c".repeat(61), message: "m".repeat(161) }),
      want: `${"c".repeat(60)}…: ${"m".repeat(160)}…`,
    },
    {
      name: "returns the details field of Docker Hub's token server",
      body: `{"details": "wrong  user"}`,
      want: "wrong user",
    },
    {
      name: "drops a final full stop",
      body: errors({ message: "no." }),
      want: "no",
    },
    {
      name: "ignores JSON that is not a registry error",
      body: `{"secret": "hunter2 of another server"}`,
      want: "",
    },
    {
      name: "ignores errors without a code or message",
      body: `{"errors":[{},null,7]}`,
      want: "",
    },
    {
      name: "ignores a non-JSON body",
      body: "<h1>the intranet</h1>",
      want: "",
    },
    { name: "ignores an empty body", body: "", want: "" },
    { name: "ignores text with a NUL", body: "a\0b", want: "" },
    {
      name: "ignores invalid UTF-8",
      body: Uint8Array.of(0x41, 0xff, 0xfe),
      want: "",
    },
  ])("$name", ({ body, want }) => {
    expect(registryErrorText(Buffer.from(body))).toBe(want);
  });

  it("reads only the first 4 KiB", () => {
    const body = errors({ code: "A", message: "m" });
    const padded = (length: number) =>
      Buffer.from(" ".repeat(length - body.length) + body);

    expect(registryErrorText(padded(4096))).toBe("A: m");
    expect(registryErrorText(padded(4097))).toBe("");
  });

  it("does not throw on deeply nested JSON", () => {
    expect(registryErrorText(Buffer.from("[".repeat(4096)))).toBe("");
  });

  it.each([
    { name: "a secret", body: errors({ code: "BAD", message: SECRET }) },
    {
      name: "the prefix of a secret",
      body: errors({ code: SECRET.slice(0, 16) }),
    },
  ])("returns no text if the response echoes $name", async ({ body }) => {
    const response = await responseWith(body);

    expect(await readErrorText(response, ["other", SECRET])).toBe("");
  });

  it.each([
    {
      name: "with Go's JSON escaping",
      body: String.raw`p\u0026ss \u003chunter2\u003E`,
    },
    { name: "with slashes escaped", body: String.raw`p&ss <hunter\/2>` },
    {
      name: "with a Unicode escape for a letter",
      body: String.raw`\u0070&ss <hunter2>`,
    },
    { name: "in form encoding", body: "refresh_token=p%26ss+%3Chunter2%3E" },
  ])("returns no text if the response echoes a secret $name", ({ body }) => {
    const reply = Buffer.from(`{"errors":[{"code":"A","message":"${body}"}]}`);
    const secrets = ["p&ss <hunter2>", "p&ss <hunter/2>", "p&ss \ud800"];

    expect(safeErrorText(reply, ["other"])).not.toBe("");
    expect(safeErrorText(reply, secrets)).toBe("");
  });

  it("returns no text if the response echoes a secret that contains quotes", () => {
    const secret = String.raw`a"\hunter2`;
    const reply = Buffer.from(errors({ code: "A", message: secret }));

    expect(safeErrorText(reply, ["other"])).not.toBe("");
    expect(safeErrorText(reply, [secret])).toBe("");
  });

  it.each([
    {
      name: "with line breaks and tabs",
      secret: '{\n\t"type": "hunter2"\r\n}',
    },
    {
      name: "with every escaped control character",
      secret: "a\b\f\n\r\t hunter2",
    },
  ])(
    "returns no text if the response echoes a multi-line secret $name",
    ({ secret }) => {
      const reply = Buffer.from(errors({ code: "A", message: secret }));

      expect(safeErrorText(reply, ["other"])).not.toBe("");
      expect(safeErrorText(reply, [secret])).toBe("");
    },
  );

  it("ignores empty secrets", async () => {
    const response = await responseWith(errors({ code: "WORDS" }));

    expect(await readErrorText(response, [""])).toBe("WORDS");
  });

  it("returns no text if reading the body fails", async () => {
    const response = await responseWith("words");
    const failing = { [Symbol.asyncIterator]: () => ({ next: fail }) };

    expect(await readErrorText({ ...response, body: failing }, [])).toBe("");
  });
});

function errors(...list: readonly unknown[]): string {
  return JSON.stringify({ errors: list });
}

function fail(): Promise<never> {
  return Promise.reject(new Error("reset"));
}

async function responseWith(body: string) {
  const { send } = scriptedSend(() => ({ status: 401, body }));
  const response = await send(
    {
      method: "GET",
      url: new URL("https://ghcr.io/v2/"),
      headers: {},
      body: null,
    },
    createRequestScope({ deadlineAtMs: Infinity }),
  );
  return response;
}
