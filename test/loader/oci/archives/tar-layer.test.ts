import { gzipSync } from "node:zlib";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { LoaderError, refuse } from "../../../../src/loader/error.js";
import { moduleInLayer } from "../../../../src/loader/oci/archives/tar-layer.js";
import { type ChunkSource, chunkSource, collect, pieces } from "../chunks.js";
import {
  END,
  gnuLongName,
  pax,
  paxRecord,
  tar,
  tarEntry,
  type WrittenEntry,
} from "../tar-writer.js";
import { repeatedBlock, storedZstd, zstdFrame } from "../zstd-writer.js";

const MIB = 1024 * 1024;
const MODULE = Buffer.from("\0asm, more or less".repeat(100));
const FN: WrittenEntry = { name: "fn.wasm", data: MODULE };
const OTHER: WrittenEntry = { name: "README", data: "read me" };
const TAR_PREFIX = "the layer's tar archive ";
const NO_MODULE =
  "the layer has no module: expected a regular file fn.wasm or ./fn.wasm or /fn.wasm, got ";

describe("loader/oci/archives/tar-layer", () => {
  it("keeps a summary of fixed size for a layer without a module", async () => {
    const names = [
      ...Array.from(
        { length: 12 },
        (_, at) => `${at}${"a".repeat(60_000)}/fn.wasm`,
      ),
      ...["a", "b", "c"].map((folder) => `${folder}/fn.wasm`),
      ".wh.fn.wasm",
    ];
    const layer = tar(...names.flatMap((name) => [gnuLongName(name), OTHER]));

    const error = await moduleOf(layer).catch((thrown) => thrown);

    expect(error.message).toMatch(/, 11 more$/u);
    expect(error.contents).toMatchObject({
      hasWhiteout: true,
      modulePaths: ["a/fn.wasm", "b/fn.wasm"],
    });
    expect(JSON.stringify(error).length).toBeLessThan(1_000);
  });

  describe("extracts the module from", () => {
    it.each<{ name: string; layer: Buffer }>([
      { name: "fn.wasm", layer: tar(FN) },
      { name: "./fn.wasm", layer: tar({ ...FN, name: "./fn.wasm" }) },
      { name: "/fn.wasm", layer: tar({ ...FN, name: "/fn.wasm" }) },
      {
        name: "an archive with other entries before and after it",
        layer: tar(
          { name: "../", typeflag: "5" },
          OTHER,
          { name: "link", typeflag: "2", linkName: "/etc/passwd" },
          FN,
          { name: "d/fn.wasm", data: "other" },
        ),
      },
      { name: "a V7 archive", layer: tar({ ...FN, magic: "\0".repeat(8) }) },
      {
        name: "an entry with the legacy NUL typeflag",
        layer: tar({ ...FN, typeflag: "\0" }),
      },
      { name: "a GNU archive", layer: tar({ ...FN, magic: "ustar  \0" }) },
      {
        name: "a GNU archive, ignoring the bytes of the POSIX prefix field",
        layer: tar({ ...FN, magic: "ustar  \0", prefix: "123" }),
      },
      {
        name: "an entry with a POSIX name prefix",
        layer: tar({ ...FN, prefix: "." }),
      },
      {
        name: "an entry whose size field is padded with spaces",
        layer: tar({
          ...FN,
          sizeField: `${MODULE.length.toString(8).padStart(11)} `,
        }),
      },
      {
        name: "an entry named by a pax path",
        layer: tar(pax({ mtime: "1.5", path: "fn.wasm" }), {
          ...FN,
          name: "PaxName",
        }),
      },
      {
        name: "an entry whose pax size matches its header",
        layer: tar(pax({ size: String(MODULE.length) }), FN),
      },
      {
        name: "an entry with a GNU long name",
        layer: tar(gnuLongName("./fn.wasm"), { ...FN, name: "cut" }),
      },
      {
        name: "an archive whose global header has only a comment",
        layer: tar(pax({ comment: "a commit" }, "g"), FN),
      },
      {
        name: "an archive with 1000 entries",
        layer: tar(...Array.from({ length: 999 }, () => OTHER), FN),
      },
      {
        name: "an archive padded to 10 KiB records, as GNU tar writes it",
        layer: Buffer.concat([tar(FN), Buffer.alloc(20 * 512)]),
      },
      { name: "a gzip archive", layer: gzipSync(tar(FN)) },
      {
        name: "a multi-member gzip archive",
        layer: Buffer.concat([
          gzipSync(tarEntry(FN)),
          gzipSync(""),
          gzipSync(END),
        ]),
      },
      { name: "a zstd archive", layer: storedZstd(tar(FN)) },
    ])("$name", async ({ layer }) => {
      expect(await moduleOf(layer)).toEqual(MODULE);
      expect(await moduleOf(layer, { chunkBytes: oddSize(layer) })).toEqual(
        MODULE,
      );
    });
  });

  describe("does not treat a similar name as the module", () => {
    it.each([
      { name: "../../fn.wasm" },
      { name: "../fn.wasm" },
      { name: ".fn.wasm" },
      { name: "...//fn.wasm" },
      { name: ".//fn.wasm" },
      { name: "//fn.wasm" },
      { name: "../" + "./fn.wasm" },
      { name: "././fn.wasm" },
      { name: "d/../fn.wasm" },
      { name: "fn.wasm/" },
      { name: "fn.wasm/." },
      { name: " fn.wasm" },
      { name: "fn.wasm " },
      { name: "FN.WASM" },
      { name: "fn.wasm.gz" },
      { name: "\u{feff}fn.wasm" },
      { name: "usr/fn.wasm" },
      { name: "\\fn.wasm" },
    ])("$name", async ({ name }) => {
      const result = moduleOf(tar({ ...FN, name }));

      await expect(result).rejects.toMatchObject({
        code: "artifact-invalid",
        message: expect.stringContaining(NO_MODULE) as unknown,
      });
    });
  });

  describe("refuses", () => {
    it.each<{ name: string; layer: Buffer; code?: string; want: string }>([
      ...["1", "2", "3", "4", "5", "6"].map((typeflag, i) => ({
        name: `fn.wasm with the non-regular typeflag ${typeflag}`,
        layer: tar({ name: "fn.wasm", typeflag, linkName: "/etc/passwd" }),
        want: `"fn.wasm" in the layer is a ${["hard link", "symbolic link", "device", "device", "directory", "FIFO"][i] ?? ""}, expected a regular file`,
      })),
      {
        name: "a symbolic link after the module",
        layer: tar(FN, { name: "./fn.wasm", typeflag: "2", linkName: "/x" }),
        want: 'the layer has more than one module: "fn.wasm" and "./fn.wasm"',
      },
      {
        name: "the same name twice",
        layer: tar(FN, OTHER, { ...FN, data: "hostile" }),
        want: 'one module: "fn.wasm" and "fn.wasm"',
      },
      {
        name: "a second module named by a pax path",
        layer: tar(FN, pax({ path: "/fn.wasm" }), OTHER),
        want: 'one module: "fn.wasm" and "/fn.wasm"',
      },
      // no module
      {
        name: "an empty archive",
        layer: END,
        want: `${NO_MODULE}an empty archive`,
      },
      {
        name: "an archive without a module, listing its entries",
        layer: tar(
          ...["a\u202e", "b", "c", "d", "e", "f", "g"].map((name) => ({
            name,
          })),
        ),
        want: String.raw`${NO_MODULE}"a\u202e", "b", "c", "d", "e", 2 more`,
      },
      {
        name: "a module that a pax path moves out of the root",
        layer: tar(pax({ path: "usr/fn.wasm" }), FN),
        want: `${NO_MODULE}"usr/fn.wasm"`,
      },
      {
        name: "a module that a name prefix moves out of the root",
        layer: tar({ ...FN, prefix: "usr" }),
        want: `${NO_MODULE}"usr/fn.wasm"`,
      },
      {
        name: "an empty layer",
        layer: Buffer.alloc(0),
        want: "the layer has no bytes",
      },
      {
        name: "gzip with empty content",
        layer: gzipSync(""),
        want: "the layer has no bytes",
      },
      {
        name: "a raw module",
        layer: MODULE,
        want: "the layer is a bare wasm binary, but its media type says tar archive",
      },
      {
        name: "an HTML page",
        layer: Buffer.from("<html>".repeat(200)),
        want: `${TAR_PREFIX}has a header with a wrong checksum`,
      },
      {
        name: "nested gzip",
        layer: gzipSync(gzipSync(tar(FN), { level: 0 })),
        want: "wrong checksum",
      },
      // sizes
      {
        name: "an empty module",
        layer: tar({ name: "fn.wasm" }),
        code: "module-empty",
        want: '"fn.wasm" in the layer is empty',
      },
      {
        name: "a module above --max-module-size",
        layer: tar({ name: "fn.wasm", data: Buffer.alloc(MIB + 1) }),
        code: "module-too-large",
        want: '"fn.wasm" in the layer has 1048577 bytes, --max-module-size allows 1Mi',
      },
      {
        name: "a header that declares almost 8 GiB",
        layer: tar({ ...OTHER, sizeField: "77777777777\0" }),
        want: `${TAR_PREFIX}has an entry "README" of 8589934591 bytes, at most 8388608 are read`,
      },
      {
        name: "a size of twelve digits",
        layer: tar({ ...OTHER, sizeField: "777777777777" }),
        want: `${TAR_PREFIX}has an entry "README" of 68719476735 bytes`,
      },
      {
        name: "a negative size in base-256",
        layer: tar({ ...FN, sizeField: "\xff".repeat(12) }),
        want: `${TAR_PREFIX}has an entry "fn.wasm" whose size is not written in octal`,
      },
      {
        name: "a huge size in base-256",
        layer: tar({ ...FN, sizeField: `\x80${"\xff".repeat(11)}` }),
        want: '"fn.wasm" whose size is not',
      },
      ...[
        "-0000000001\0",
        "00000000008\0",
        "\0".repeat(12),
        "7 7".padEnd(12),
      ].map((sizeField) => ({
        name: `the size ${JSON.stringify(sizeField)}`,
        layer: tar({ ...FN, sizeField }),
        want: '"fn.wasm" whose size is not',
      })),
      {
        name: "a GNU sparse file",
        layer: tar({ ...FN, magic: "ustar  \0", typeflag: "S" }),
        want: `${TAR_PREFIX}has an entry "fn.wasm" of type "S", a sparse file`,
      },
      {
        name: "a pax sparse file",
        layer: tar(pax({ "GNU.sparse.major": "1" }), FN),
        want: `${TAR_PREFIX}has a sparse file`,
      },
      ...["7", "D", "M", "V", "X", "A", "!"].map((typeflag) => ({
        name: `an entry with the unsupported typeflag ${typeflag}`,
        layer: tar({ ...OTHER, typeflag }, FN),
        want: `${TAR_PREFIX}has an entry "README" of type "${typeflag}"`,
      })),
      {
        name: "a directory whose data could be read as the next header",
        layer: tar({ name: "d", typeflag: "5", data: tarEntry(FN) }, OTHER),
        want: `${TAR_PREFIX}has a directory "d" with data`,
      },
      // headers
      ...[1, -1].map((checksumError) => ({
        name: `a checksum that is off by ${checksumError}`,
        layer: tar({ ...FN, checksumError }),
        want: "wrong checksum",
      })),
      {
        name: "an unknown magic value",
        layer: tar({ ...FN, magic: "ustar\x0001" }),
        want: String.raw`${TAR_PREFIX}is of an unknown kind (magic "ustar\u000001")`,
      },
      // extended headers
      {
        name: "a pax size that differs from the header's",
        layer: tar(pax({ size: "0" + String(MODULE.length) }), FN),
        want: `${TAR_PREFIX}has an entry whose extended header specifies a different size`,
      },
      {
        name: "a global pax header that sets size",
        layer: tar(pax({ size: "5" }, "g"), FN),
        want: `${TAR_PREFIX}has a size in a global extended header`,
      },
      ...["path", "linkpath"].map((keyword) => ({
        name: `a global pax header that sets ${keyword}`,
        layer: tar(pax({ [keyword]: "fn.wasm" }, "g"), OTHER),
        want: `${TAR_PREFIX}has a ${keyword} in a global extended header`,
      })),
      {
        name: "a duplicate pax path",
        layer: tar(
          {
            name: "x",
            typeflag: "x",
            data: paxRecord("path", "a") + paxRecord("path", "fn.wasm"),
          },
          FN,
        ),
        want: `${TAR_PREFIX}has "path" twice in an extended header`,
      },
      {
        name: "two pax headers",
        layer: tar(pax({ path: "a" }), pax({ path: "fn.wasm" }), OTHER),
        want: `${TAR_PREFIX}has two extended headers for one entry`,
      },
      {
        name: "a pax path and a GNU name",
        layer: tar(pax({ path: "a" }), gnuLongName("fn.wasm"), OTHER),
        want: "two extended headers",
      },
      {
        name: "an empty path",
        layer: tar(pax({ path: "" }), FN),
        want: `${TAR_PREFIX}has an entry with the name ""`,
      },
      {
        name: "an entry without a name",
        layer: tar({ name: "" }, FN),
        want: 'the name ""',
      },
      {
        name: "a path with a NUL",
        layer: tar(pax({ path: "fn.wasm\0x" }), OTHER),
        want: String.raw`the name "fn.wasm\u0000x"`,
      },
      ...[
        "path=fn.wasm\n",
        "99 path=fn.wasm\n",
        "15 path=fn.wasm\n",
        "17 path=fn.wasm\n",
        "016 path=fn.wasm\n",
        "-16 path=fn.wasm\n",
        "16 path=fn.wasm!",
        "9 nokey!\n",
        "5 =a\n",
        "2 ",
        `${paxRecord("path", "a")}x`,
        `${paxRecord("path", "a")} `,
        `${paxRecord("path", "a")}\0\0`,
      ].map((data) => ({
        name: `the extended header ${JSON.stringify(data)}`,
        layer: tar({ name: "x", typeflag: "x", data }, FN),
        want: `${TAR_PREFIX}has a malformed extended header`,
      })),
      {
        name: "an extended header above 64 KiB",
        layer: tar(pax({ comment: "c".repeat(65_536) }), FN),
        want: `${TAR_PREFIX}has an extended header of 65551 bytes, at most 65536 are allowed`,
      },
      {
        name: "a GNU name above 64 KiB",
        layer: tar(gnuLongName("n".repeat(65_536)), FN),
        want: `${TAR_PREFIX}has an extended header of 65537 bytes`,
      },
      {
        name: "an extended header without an entry",
        layer: tar(FN, pax({ path: "fn.wasm" })),
        want: `${TAR_PREFIX}ends with an extended header that has no entry`,
      },
      {
        name: "more than a thousand entries",
        layer: tar(FN, ...Array.from({ length: 1000 }, () => ({ name: "x" }))),
        want: `${TAR_PREFIX}has more than 1000 entries`,
      },
      {
        name: "more than a thousand global headers",
        layer: tar(
          FN,
          ...Array.from({ length: 1000 }, () => pax({ comment: "c" }, "g")),
        ),
        want: `${TAR_PREFIX}has more than 1000 entries`,
      },
      // end-of-archive marker
      {
        name: "a missing end-of-archive marker",
        layer: tarEntry(FN),
        want: `${TAR_PREFIX}is truncated`,
      },
      {
        name: "an incomplete end-of-archive marker",
        layer: Buffer.concat([tarEntry(FN), Buffer.alloc(512)]),
        want: `${TAR_PREFIX}is truncated`,
      },
      {
        name: "a single zero block between entries",
        layer: Buffer.concat([
          tarEntry(FN),
          Buffer.alloc(512),
          tarEntry(OTHER),
          END,
        ]),
        want: `${TAR_PREFIX}has trailing bytes after its end`,
      },
      {
        name: "a second archive",
        layer: Buffer.concat([tar(FN), tar({ ...FN, data: "hostile" })]),
        want: "bytes after its end",
      },
      {
        name: "a byte after the end-of-archive marker",
        layer: Buffer.concat([tar(FN), Buffer.alloc(5000), Buffer.from("x")]),
        want: "bytes after its end",
      },
      // compression
      {
        name: "gzip with a wrong checksum",
        layer: withByte(gzipSync(tar(FN)), -5),
        want: "the layer's gzip data is invalid: incorrect data check",
      },
      {
        name: "truncated gzip",
        layer: gzipSync(tar(FN)).subarray(0, -9),
        want: "gzip data is invalid: unexpected end of file",
      },
      {
        name: "trailing data after gzip",
        layer: Buffer.concat([gzipSync(tar(FN)), Buffer.from("trailing")]),
        want: "gzip data is invalid: incorrect header check",
      },
      {
        name: "a partial member after gzip",
        layer: Buffer.concat([gzipSync(tar(FN)), Buffer.from([0x1f])]),
        want: "gzip data is invalid: unexpected end of file",
      },
      {
        name: "a zero byte after gzip",
        layer: Buffer.concat([gzipSync(tar(FN)), Buffer.alloc(1)]),
        want: "the layer has trailing bytes after its gzip data",
      },
      {
        name: "a second archive after gzip and zero bytes, which Node would ignore",
        layer: Buffer.concat([
          gzipSync(tar(FN)),
          Buffer.alloc(3),
          gzipSync(tar(FN)),
        ]),
        want: "after its gzip data",
      },
      {
        name: "trailing data after zstd",
        layer: Buffer.concat([storedZstd(tar(FN)), Buffer.from("trailing")]),
        want: "zstd data is invalid: unknown frame descriptor",
      },
    ])("$name", async ({ layer, code = "artifact-invalid", want }) => {
      const refusal = {
        name: "LoaderError",
        code,
        message: expect.stringContaining(want) as unknown,
      };

      await expect(moduleOf(layer)).rejects.toMatchObject(refusal);
      await expect(
        moduleOf(layer, { chunkBytes: oddSize(layer) }),
      ).rejects.toMatchObject(refusal);
    });

    it("an archive truncated at any offset", async () => {
      const whole = tar(OTHER, pax({ path: "./fn.wasm" }), FN);

      for (let length = 1; length < whole.length; length += 97) {
        await expect(moduleOf(whole.subarray(0, length))).rejects.toThrow(
          `${TAR_PREFIX}is truncated`,
        );
      }
    });
  });

  describe("decompressed size limit", () => {
    const bound =
      "the layer expands to more than 8388608 bytes, which is the limit";

    it.each<{ name: string; source: () => Iterable<Uint8Array> }>([
      {
        name: "endless zeros",
        source: () => endless(Buffer.alloc(65_536)),
      },
      {
        name: "endless entries",
        source: () =>
          endless(tarEntry({ ...OTHER, data: Buffer.alloc(65_024) })),
      },
      {
        name: "endless gzip-compressed zeros",
        source: () => endless(gzipSync(Buffer.alloc(MIB))),
      },
      {
        name: "endless zstd-compressed zeros",
        source: function* () {
          yield zstdFrame([]);
          yield* endless(repeatedBlock(0, 131_072, false));
        },
      },
      {
        name: "zeros before the module",
        source: () =>
          pieces(
            gzipSync(
              Buffer.concat([
                tarEntry({ name: "zeros", data: Buffer.alloc(8 * MIB - 1024) }),
                tar(FN),
              ]),
            ),
          ),
      },
    ])("stops reading $name", async ({ source }) => {
      const layer = chunkSource(source);

      await expect(moduleFrom(layer)).rejects.toMatchObject({
        code: "artifact-invalid",
        message: bound,
      });

      expect(layer.readBytes()).toBeLessThan(10 * MIB);
      expect(layer.isClosed()).toBe(true);
    });

    it.each([
      { typeflag: "g", count: 17 },
      { typeflag: "x", count: 17 },
      { typeflag: "L", count: 17 },
    ])(
      "limits the total size of extended headers of type $typeflag",
      async (header) => {
        const { typeflag, count } = header;
        const data = Buffer.from(paxRecord("comment", "c".repeat(65_500)));
        const extended = tarEntry({ name: "h", typeflag, data });
        const each =
          typeflag === "g" ? [extended] : [extended, tarEntry(OTHER)];
        const archive = (times: number) =>
          Buffer.concat([...Array<Buffer[]>(times).fill(each).flat(), tar(FN)]);

        expect(await moduleOf(archive(count - 2))).toEqual(MODULE);
        await expect(moduleOf(archive(count))).rejects.toThrow(
          `${TAR_PREFIX}has extended headers of more than 1048576 bytes in all`,
        );
      },
    );

    it("honours a custom maxExpandedBytes", async () => {
      const { chunks } = chunkSource(() => pieces(tar(FN)));

      const result = collect(
        moduleInLayer(chunks, { maxModuleBytes: MIB, maxExpandedBytes: 2048 }),
      );

      await expect(result).rejects.toThrow("expands to more than 2048 bytes");
    });

    it("accepts a layer exactly at the limit", async () => {
      const layer = tar(FN);
      const { chunks } = chunkSource(() => pieces(layer));

      const module = await collect(
        moduleInLayer(chunks, {
          maxModuleBytes: MODULE.length,
          maxExpandedBytes: layer.length,
        }),
      );

      expect(module).toEqual(MODULE);
    });
  });

  describe("applies backpressure to the source", () => {
    it.each([
      { name: "plain", pack: (bytes: Buffer) => bytes },
      { name: "gzip", pack: (bytes: Buffer) => gzipSync(bytes, { level: 0 }) },
      { name: "zstd", pack: storedZstd },
    ])("while reading a $name archive", async ({ pack }) => {
      const bytes = pack(tar({ name: "fn.wasm", data: Buffer.alloc(8 * MIB) }));
      const layer = chunkSource(() => pieces(bytes, 65_536));
      const module = moduleInLayer(layer.chunks, { maxModuleBytes: 8 * MIB });

      await module.next();
      await new Promise((resolve) => setTimeout(resolve, 20));
      const readBytes = layer.readBytes();
      await module.return(undefined);

      expect(readBytes).toBeLessThan(MIB);
      expect(layer.isClosed()).toBe(true);
    });
  });

  it.each([
    { name: "plain", pack: (bytes: Buffer) => bytes },
    { name: "gzip", pack: (bytes: Buffer) => gzipSync(bytes) },
    { name: "zstd", pack: storedZstd },
  ])(
    "rethrows a source error unchanged while reading a $name archive",
    async ({ pack }) => {
      const failure = refuse("registry-unreachable", "ghcr.io: gone");
      const layer = chunkSource(function* () {
        yield pack(tar(FN)).subarray(0, -20);
        throw failure;
      });

      await expect(moduleFrom(layer)).rejects.toBe(failure);
    },
  );

  it("does not read the source until the first chunk is requested", async () => {
    const layer = chunkSource(() => [tar(FN)]);

    await moduleInLayer(layer.chunks, { maxModuleBytes: MIB }).return(
      undefined,
    );

    expect(layer.readBytes()).toBe(0);
  });

  it("throws only LoaderError for arbitrary bytes", async () => {
    const archive = tar(
      pax({ path: "./fn.wasm" }),
      FN,
      gnuLongName("x"),
      OTHER,
    );
    const change = fc.record({
      at: fc.nat(archive.length - 1),
      byte: fc.integer({ min: 0, max: 255 }),
    });
    const changed = fc
      .array(change, { minLength: 1, maxLength: 4 })
      .map((changes) => {
        const bytes = Buffer.from(archive);
        for (const { at, byte } of changes) bytes[at] = byte;
        return bytes;
      });
    const random = fc
      .tuple(
        fc.constantFrom("", "\x1f\x8b\x08", "\x28\xb5\x2f\xfd"),
        fc.uint8Array({ maxLength: 1200 }),
      )
      .map(([magic, bytes]) =>
        Buffer.concat([Buffer.from(magic, "latin1"), bytes]),
      );

    await fc.assert(
      fc.property(fc.oneof(changed, random), async (bytes) => {
        for (const layer of [bytes, gzipSync(bytes)]) {
          const result = await moduleOf(layer).catch(
            (thrown: unknown) => thrown,
          );

          if (!Buffer.isBuffer(result)) {
            expect(result).toBeInstanceOf(LoaderError);
            expect(String(result)).toMatch(/^[^\p{C}]{1,800}$/u);
          }
        }
      }),
      { numRuns: 150 },
    );
  });
});

function moduleOf(
  layer: Uint8Array,
  { chunkBytes = 65_536 } = {},
): Promise<Buffer> {
  return moduleFrom(chunkSource(() => pieces(layer, chunkBytes)));
}

/** A chunk size that does not align with tar blocks and yields at most a few thousand chunks. */
function oddSize(layer: Uint8Array): number {
  return layer.length < 5000 ? 1 : 997;
}

function moduleFrom({ chunks }: ChunkSource): Promise<Buffer> {
  return collect(moduleInLayer(chunks, { maxModuleBytes: MIB }));
}

function* endless(chunk: Uint8Array): Generator<Uint8Array> {
  for (;;) yield chunk;
}

/** Returns a copy with one byte changed; `at` is a negative offset from the end. */
function withByte(bytes: Buffer, at: number): Buffer {
  const changed = Buffer.from(bytes);
  const index = changed.length + at;
  changed[index] = (changed[index] ?? 0) ^ 1;
  return changed;
}
