import { describe, expect, it } from "vitest";
import {
  readBounded,
  readStart,
  streamBounded,
} from "../../../src/loader/transport/bounded-body.js";
import { fakeResponse } from "./doubles.js";

describe("loader/transport/bounded-body", () => {
  it.each([
    { name: "an empty body", chunks: [], maxBytes: 0, want: "" },
    {
      name: "a body exactly at the limit",
      chunks: ["ab", "cd"],
      maxBytes: 4,
      want: "abcd",
    },
    {
      name: "a body with empty chunks",
      chunks: ["", "ab", ""],
      maxBytes: 4,
      want: "ab",
    },
  ])("reads $name", async ({ chunks, maxBytes, want }) => {
    const response = fakeResponse({ chunks: chunks.map(bytes) });

    expect(text(await readBounded(response, maxBytes, "x"))).toBe(want);
  });

  it("reads a body larger than the initial buffer", async () => {
    const sizes = [1, 65_535, 1, 200_000, 7];
    const chunks = sizes.map((size, at) => new Uint8Array(size).fill(at + 1));
    const response = fakeResponse({ chunks });

    const got = await readBounded(response, 1_000_000, "x");

    expect(Buffer.concat(chunks).equals(got)).toBe(true);
    expect(got.buffer.byteLength).toBe(got.length);
  });

  it("stops reading a body that exceeds the limit", async () => {
    const response = fakeResponse({ chunks: ["ab", "cde", "f"].map(bytes) });

    await expect(
      readBounded(response, 4, "h.test: the token"),
    ).rejects.toMatchObject({
      code: "answer-too-large",
      message: "h.test: the token is too large, expected at most 4 bytes",
      detail: "got more",
    });
    expect(response).toMatchObject({ isAborted: true, chunksRead: 2 });
  });

  it.each([
    { name: "Content-Length", lengths: ["5"], want: "got 5 bytes" },
    {
      name: "the second of two Content-Length headers",
      lengths: ["1", "5"],
      want: "got 5 bytes",
    },
  ])(
    "rejects without reading the body when $name exceeds the limit",
    async ({ lengths, want }) => {
      const response = fakeResponse({
        headers: { "content-length": lengths },
        chunks: [bytes("a")],
      });

      await expect(readBounded(response, 4, "x")).rejects.toMatchObject({
        code: "answer-too-large",
        detail: want,
      });
      expect(response).toMatchObject({ discards: 1, chunksRead: 0 });
    },
  );

  it.each(["4", "0", "-1", "junk"])(
    "enforces the limit on the received bytes when Content-Length is %s",
    async (length) => {
      const headers = { "content-length": [length] };
      const fitting = fakeResponse({ headers, chunks: [bytes("abcd")] });
      const tooLong = fakeResponse({ headers, chunks: [bytes("abcde")] });

      expect(text(await readBounded(fitting, 4, "x"))).toBe("abcd");
      await expect(readBounded(tooLong, 4, "x")).rejects.toMatchObject({
        code: "answer-too-large",
      });
    },
  );

  it("streams chunks, and closes the body when the reader stops", async () => {
    const response = fakeResponse({ chunks: ["ab", "cd", "ef"].map(bytes) });
    const got: string[] = [];

    for await (const chunk of streamBounded(response, 6, "x")) {
      got.push(text(chunk));
      if (got.length === 2) break;
    }

    expect(got).toEqual(["ab", "cd"]);
    expect(response).toMatchObject({ isAborted: true, chunksRead: 2 });
  });

  it("does not yield a chunk that exceeds the limit", async () => {
    const got: string[] = [];
    const read = async () => {
      const response = fakeResponse({ chunks: ["ab", "cd"].map(bytes) });
      for await (const chunk of streamBounded(response, 3, "x"))
        got.push(text(chunk));
    };

    await expect(read()).rejects.toMatchObject({ code: "answer-too-large" });
    expect(got).toEqual(["ab"]);
  });

  it.each([
    {
      name: "all of a short body",
      chunks: ["ab", "c"],
      maxBytes: 4,
      want: "abc",
      isAborted: false,
    },
    {
      name: "all of a body exactly at the limit",
      chunks: ["ab", "cd"],
      maxBytes: 4,
      want: "abcd",
      isAborted: false,
    },
    {
      name: "the start of a body over the limit",
      chunks: ["ab", "cdef", "g"],
      maxBytes: 4,
      want: "abcd",
      isAborted: true,
    },
  ])(
    "readStart returns $name",
    async ({ chunks, maxBytes, want, isAborted }) => {
      const response = fakeResponse({
        headers: { "content-length": ["1000"] },
        chunks: chunks.map(bytes),
      });

      expect(text(await readStart(response, maxBytes))).toBe(want);
      expect(response.isAborted).toBe(isAborted);
    },
  );

  describe("limit on small chunks", () => {
    const ones = (count: number) =>
      Array.from({ length: count }, () => bytes("a"));

    it.each([
      { name: "one byte each", chunks: ones(10_100), wantChunksRead: 10_040 },
      // The large chunk raises the limit by 100 chunks.
      {
        name: "one byte each after a large chunk",
        chunks: [new Uint8Array(25_600), ...ones(10_200)],
        wantChunksRead: 10_140,
      },
      {
        name: "empty chunks",
        chunks: Array.from({ length: 10_100 }, () => bytes("")),
        wantChunksRead: 10_001,
      },
    ])(
      "rejects a body with too many chunks: $name",
      async ({ chunks, wantChunksRead }) => {
        const response = fakeResponse({ chunks });

        await expect(
          readBounded(response, 1_000_000, "h.test: the manifest"),
        ).rejects.toMatchObject({
          code: "answer-invalid",
          message: "h.test: the manifest arrives in chunks that are too small",
        });
        expect(response).toMatchObject({
          isAborted: true,
          chunksRead: wantChunksRead,
        });
      },
    );

    it.each([
      {
        name: "10,000 one-byte chunks, then one large chunk",
        chunks: ones(10_000),
      },
      {
        name: "chunks of 13 bytes each",
        chunks: Array.from({ length: 10_082 }, () => bytes("a".repeat(13))),
      },
      { name: "exactly at the chunk limit", chunks: ones(10_039) },
    ])("reads 128 KiB within the chunk limit: $name", async ({ chunks }) => {
      const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
      const rest = new Uint8Array(128 * 1024 - length).fill(97);
      const response = fakeResponse({ chunks: [...chunks, rest] });

      const got = await readBounded(response, 128 * 1024, "x");

      expect(text(got)).toBe("a".repeat(128 * 1024));
    });
  });

  it("propagates an error from reading the body", async () => {
    const failure = new Error("reset");
    const broken = () => fakeResponse({ chunks: [bytes("a")], failure });

    await expect(readBounded(broken(), 4, "x")).rejects.toBe(failure);
    await expect(readStart(broken(), 4)).rejects.toBe(failure);
  });
});

function bytes(from: string): Uint8Array {
  return Buffer.from(from);
}

function text(of: Uint8Array): string {
  return Buffer.from(of).toString();
}
