import * as fc from "fast-check";
import * as zlib from "node:zlib";
import { describe, expect, it } from "vitest";
import { unzstd } from "../../../../src/loader/oci/archives/unzstd.js";
import { chunkSource, collect, pieces } from "../chunks.js";
import {
  blockHeader,
  compressedBlock,
  rawBlock,
  repeatedBlock,
  singleSegmentFrame,
  skippableFrame,
  zstdFrame,
} from "../zstd-writer.js";
import { lines, mixed } from "./zstd-contents.js";
import { REFERENCE_FRAMES } from "./zstd-reference-frames.js";

const MIB = 1024 * 1024;
const CORRUPT = "data corruption detected";
const WINDOW_TOO_LARGE = "its window is larger than 8388608 bytes";
const HELLO = zstdFrame([rawBlock(Buffer.from("hello"), true)]);

describe("loader/oci/archives/unzstd", () => {
  describe("decodes output of the reference encoder", () => {
    it.each(REFERENCE_FRAMES)(
      "$name (encoded with $made)",
      async ({ content, base64 }) => {
        const bytes = Buffer.from(base64, "base64");

        expect((await decompress(bytes)).equals(content)).toBe(true);
        expect((await decompress(bytes, 1)).equals(content)).toBe(true);
      },
    );

    const compress: unknown = Reflect.get(zlib, "zstdCompressSync");
    it.runIf(typeof compress === "function")(
      "various contents compressed by Node's zlib",
      async () => {
        if (typeof compress !== "function") return;
        const contents = [lines(12_000), mixed(), Buffer.alloc(0), noise()];
        for (const content of contents) {
          const bytes: unknown = Reflect.apply(compress, zlib, [content]);
          if (!Buffer.isBuffer(bytes)) throw new Error("expected a buffer");

          expect((await decompress(bytes)).equals(content)).toBe(true);
        }
      },
    );
  });

  describe("decodes hand-built RFC 8878 frames", () => {
    it.each([
      {
        name: "several frames mixed with skippable frames",
        bytes: [
          skippableFrame(Buffer.from("before"), 15),
          HELLO,
          skippableFrame(Buffer.alloc(0)),
          HELLO,
        ],
        want: "hellohello",
      },
      {
        name: "a skippable frame that is larger than a block",
        bytes: [HELLO, skippableFrame(Buffer.alloc(300_000))],
        want: "hello",
      },
      {
        name: "RLE blocks and empty blocks",
        bytes: [
          zstdFrame([
            repeatedBlock(97, 3, false),
            rawBlock(Buffer.alloc(0), false),
            repeatedBlock(98, 2, true),
          ]),
        ],
        want: "aaabb",
      },
      {
        name: "a window of 8 MiB",
        bytes: [zstdFrame([rawBlock(Buffer.from("x"), true)], 0x68)],
        want: "x",
      },
      {
        name: "a frame with a declared content size",
        bytes: [singleSegmentFrame(2, [rawBlock(Buffer.from("ab"), true)])],
        want: "ab",
      },
      {
        name: "RLE literals and RLE tables with an overlapping match",
        // Literals: 3 × "a". Sequence: 3 literals, offset value 1 (repeat offset 1), match length
        // 3.
        bytes: [
          zstdFrame([compressedBlock([0x19, 97, 1, 0x54, 3, 0, 0, 1], true)]),
        ],
        want: "aaaaaa",
      },
      {
        name: "a repeat offset without literals, which selects the second offset",
        // After 5 raw bytes. Sequence: no literals, offset value 1 (now the second repeat offset,
        // 4), match length 3.
        bytes: [
          zstdFrame([
            rawBlock(Buffer.from("vwxyz"), false),
            compressedBlock([0, 1, 0x54, 0, 0, 0, 1], true),
          ]),
        ],
        want: "vwxyzwxy",
      },
    ])("$name", async ({ bytes, want }) => {
      expect(String(await decompress(Buffer.concat(bytes)))).toBe(want);
    });
  });

  it("allows a match at the far end of the window, but not beyond it", async () => {
    // 16 MiB in 128 KiB blocks through a 1 MiB window, followed by a match at its far end.
    const blocks = Array.from({ length: 128 }, (_, i) =>
      repeatedBlock(i, 131_072, false),
    );
    // Offset code 20: the offset value is 2^20 plus the extra bits, which is the offset plus 3.
    const match = (extra: number) => {
      const bits = (1n << 20n) | BigInt(extra);
      const stream = [bits & 255n, (bits >> 8n) & 255n, bits >> 16n].map(
        Number,
      );
      return compressedBlock([0, 1, 0x54, 0, 20, 0, ...stream], true);
    };

    const atTheEnd = await decompress(zstdFrame([...blocks, match(3)]));
    const beyond = decompress(zstdFrame([...blocks, match(4)])).then(
      ({ length }) => length,
    );

    expect([...atTheEnd.subarray(-3)]).toEqual([120, 120, 120]);
    expect(atTheEnd.length).toBe(16 * MIB + 3);
    await expect(beyond).rejects.toThrow(CORRUPT);
  });

  describe("refuses", () => {
    it.each([
      {
        name: "a window of 2 GiB",
        bytes: zstdFrame([rawBlock(Buffer.from("x"), true)], 21 << 3),
        want: WINDOW_TOO_LARGE,
      },
      {
        name: "a window just above 8 MiB",
        bytes: zstdFrame([rawBlock(Buffer.from("x"), true)], 0x69),
        want: WINDOW_TOO_LARGE,
      },
      {
        name: "a window of 2 TiB, which overflows 32 bits",
        bytes: zstdFrame([rawBlock(Buffer.from("x"), true)], 31 << 3),
        want: WINDOW_TOO_LARGE,
      },
      {
        name: "a single-segment frame of 4 GiB",
        bytes: singleSegmentFrame(0xffffffff, [repeatedBlock(0, 9, true)]),
        want: WINDOW_TOO_LARGE,
      },
      {
        name: "an oversized window in the second frame",
        bytes: Buffer.concat([HELLO, zstdFrame([], 0x70)]),
        want: WINDOW_TOO_LARGE,
      },
      {
        name: "a frame that needs a dictionary",
        bytes: Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 1, 0x50, 7, 1, 0, 0]),
        want: "dictionary mismatch",
      },
      {
        name: "a reserved bit",
        bytes: Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 8, 0x50, 1, 0, 0]),
        want: "unsupported frame parameter",
      },
      {
        name: "a reserved block type",
        bytes: zstdFrame([blockHeader(3, 0, true)]),
        want: CORRUPT,
      },
      {
        name: "a block above 128 KiB",
        bytes: zstdFrame([repeatedBlock(0, 131_073, true)]),
        want: CORRUPT,
      },
      {
        name: "a block larger than the window",
        bytes: singleSegmentFrame(5, [repeatedBlock(0, 6, true)]),
        want: "destination buffer is too small",
      },
      {
        name: "content that differs from the declared size",
        bytes: singleSegmentFrame(6, [rawBlock(Buffer.from("hello"), true)]),
        want: CORRUPT,
      },
      {
        name: "trailing data after a frame",
        bytes: Buffer.concat([HELLO, Buffer.from("trailing")]),
        want: "unknown frame descriptor",
      },
      {
        name: "zeros after a frame",
        bytes: Buffer.concat([HELLO, Buffer.alloc(8)]),
        want: "unknown frame descriptor",
      },
      {
        name: "a match before the start of the frame",
        bytes: zstdFrame([compressedBlock([0, 1, 0x54, 0, 0, 0, 1], true)]),
        want: CORRUPT,
      },
      {
        name: "a match into the previous frame",
        bytes: Buffer.concat([
          HELLO,
          zstdFrame([compressedBlock([0, 1, 0x54, 0, 0, 0, 1], true)]),
        ]),
        want: CORRUPT,
      },
      {
        name: "a match with offset 0",
        // Without literals, offset value 3 means the first repeat offset (1) minus 1.
        bytes: zstdFrame([
          rawBlock(Buffer.from("hello"), false),
          compressedBlock([0, 1, 0x54, 0, 1, 0, 3], true),
        ]),
        want: CORRUPT,
      },
      {
        name: "reuse of a Huffman tree that was never defined",
        bytes: zstdFrame([compressedBlock([0x13, 0x40, 0, 1, 0], true)]),
        want: "dictionary is corrupted",
      },
      {
        name: "reuse of an FSE table that was never defined",
        bytes: zstdFrame([compressedBlock([0, 1, 0xfc, 1], true)]),
        want: CORRUPT,
      },
      {
        name: "bits after the last sequence",
        bytes: zstdFrame([
          compressedBlock([0x19, 97, 1, 0x54, 3, 0, 0, 2], true),
        ]),
        want: CORRUPT,
      },
      {
        name: "bytes after the last sequence",
        bytes: zstdFrame([compressedBlock([0, 0, 7], true)]),
        want: CORRUPT,
      },
    ])("$name", async ({ bytes, want }) => {
      await expect(decompress(bytes)).rejects.toMatchObject({
        code: "artifact-invalid",
        message: expect.stringContaining(
          `the layer's zstd data is invalid: ${want}`,
        ) as unknown,
      });
    });

    it("a frame truncated at any offset", async () => {
      const whole = singleSegmentFrame(300, [
        rawBlock(Buffer.alloc(150), false),
        compressedBlock([0x19, 97, 1, 0x54, 3, 0, 0, 1], false),
        repeatedBlock(1, 144, true),
      ]);

      const lengths = [...whole.keys()].slice(1);
      await Promise.all(
        lengths.map((length) =>
          expect(decompress(whole.subarray(0, length))).rejects.toThrow(
            "it is truncated",
          ),
        ),
      );
    });

    it("a large window without reading the rest of the frame", async () => {
      const source = chunkSource(function* () {
        yield zstdFrame([], 31 << 3);
        for (;;) yield rawBlock(Buffer.alloc(65_536), false);
      });

      const result = collect(unzstd(source.chunks, MIB));

      await expect(result).rejects.toThrow(WINDOW_TOO_LARGE);
      expect(source.readBytes()).toBeLessThan(MIB);
    });

    // libzstd skips the window check when it receives a complete small frame in one call.
    it.each([1, 1000])(
      "a large window in a small frame that arrives in %i-byte chunks",
      async (chunkBytes) => {
        const header = [0x28, 0xb5, 0x2f, 0xfd, 0x80, 0x70, 1, 0, 0, 0];
        const bytes = Buffer.from([...header, ...repeatedBlock(0, 1, true)]);

        await expect(decompress(bytes, chunkBytes)).rejects.toThrow(
          WINDOW_TOO_LARGE,
        );
      },
    );

    it("a wrong content checksum", async () => {
      const header = [0x28, 0xb5, 0x2f, 0xfd, 4, 0x50];
      const checksum = [0, 0, 0, 0];
      const bytes = [...header, ...repeatedBlock(0, 1, true), ...checksum];

      await expect(decompress(Buffer.from(bytes))).rejects.toThrow(
        "restored data doesn't match checksum",
      );
    });

    it.each([
      { name: "blocks", head: zstdFrame([]), unit: blockHeader(0, 0, false) },
      {
        name: "frames",
        head: HELLO,
        unit: zstdFrame([blockHeader(0, 0, true)]),
      },
      {
        name: "skippable frames",
        head: HELLO,
        unit: skippableFrame(Buffer.alloc(0)),
      },
    ])("endless empty $name", async ({ head, unit }) => {
      const source = chunkSource(function* () {
        yield head;
        for (;;) yield unit;
      });

      const result = collect(unzstd(source.chunks, MIB));

      await expect(result).rejects.toThrow("it has too many blocks");
    });

    // Without limits, a decoder would spend minutes on each of the following inputs, or never
    // finish.
    it("Huffman weights whose FSE states consume no bits", async () => {
      const table = [0xf0, 0x03];
      const weights = [4, ...table, 0xff, 0xff];
      const literals = [0xa2, 0, 2, ...weights, 0, 0, 0];

      const result = decompress(
        zstdFrame([compressedBlock([...literals, 0, 0, 0], true)]),
      );

      await expect(result).rejects.toThrow(CORRUPT);
    });

    it("100,000 maximum-length sequences from a few input bytes", async () => {
      const sequences = [255, 0xff, 0xff, 0x54, 35, 0, 52, 0xff, 0xff, 0xff];

      const result = decompress(
        zstdFrame([compressedBlock([0, ...sequences], true)]),
      );

      await expect(result).rejects.toThrow(CORRUPT);
    });
  });

  it("decodes a mutated frame or refuses it as invalid, and never crashes", async () => {
    const frames = REFERENCE_FRAMES.slice(0, 4).map(({ base64 }) => base64);
    const change = fc.record({
      at: fc.nat(1000),
      byte: fc.integer({ min: 0, max: 255 }),
    });

    const mutated = fc
      .tuple(
        fc.constantFrom(...frames),
        fc.array(change, { minLength: 1, maxLength: 3 }),
      )
      .map(([base64, changes]) => {
        const bytes = Buffer.from(base64, "base64");
        for (const { at, byte } of changes) bytes[4 + (at % 900)] = byte;
        return bytes;
      });
    // Each frame starts a process, so decode four frames per run to use the full concurrency limit.
    const batch = fc.array(mutated, { minLength: 4, maxLength: 4 });

    await fc.assert(
      fc.property(batch, async (inputs) => {
        const results = await Promise.allSettled(
          inputs.map((bytes) => decompress(bytes)),
        );

        for (const result of results) {
          if (result.status === "rejected")
            expect(result.reason).toMatchObject({ code: "artifact-invalid" });
        }
      }),
      { numRuns: 50 },
    );
  });
});

function decompress(bytes: Uint8Array, chunkBytes?: number): Promise<Buffer> {
  const { chunks } = chunkSource(() => pieces(bytes, chunkBytes));
  return collect(unzstd(chunks, 64 * MIB));
}

/** Incompressible bytes. */
function noise(): Buffer {
  let state = 1;
  return Buffer.from(
    Array.from({ length: 200_000 }, () => {
      state = (Math.imul(state, 1103515245) + 12345) >>> 0;
      return state >>> 24;
    }),
  );
}
