import { quoted } from "../../../common/errors.js";
import { LoaderError, refuse } from "../../error.js";
import { formatQuantity } from "../../../util/formats/quantity.js";
import { type ByteReader, byteReader, rest } from "./byte-reader.js";
import { gunzip } from "./gunzip.js";
import {
  contentsOfEntry,
  type LayerContents,
  mergeContents,
  NO_CONTENTS,
} from "./layer-contents.js";
import { tarArchive, type TarEntry } from "./tar-archive.js";
import { isZstd, unzstd } from "./unzstd.js";

/**
 * The accepted module names. Entry names must match exactly and are never trimmed or normalized.
 */
const MODULE_NAMES: readonly string[] = ["fn.wasm", "./fn.wasm", "/fn.wasm"];

/** The layer is valid but contains no module. */
export class NoModuleInLayer extends LoaderError {
  readonly contents: LayerContents;
  /** The number of decompressed bytes that were read. */
  readonly expandedBytes: number;

  constructor(contents: LayerContents, expandedBytes: number) {
    super(
      "artifact-invalid",
      `the layer has no module: ${describeEntries(contents)}`,
    );
    this.contents = contents;
    this.expandedBytes = expandedBytes;
  }
}

/**
 * Streams the module in a layer: the regular file `fn.wasm`, `./fn.wasm` or `/fn.wasm` in a plain,
 * gzip or zstd tar archive. Compression is detected from the magic bytes, not the media type. The
 * archive may contain other files, but no second entry with a module name.
 *
 * The module is valid only once the generator completes, because a later part of the layer may be
 * invalid. Closing the generator closes `chunks`.
 * @param options.maxExpandedBytes limit on the uncompressed archive size; defaults to 8 ×
 * `maxModuleBytes`
 * @param options.path the module's exact name in the archive, replacing the default names
 * @param options.signal kills the process that decompresses zstd
 * @throws NoModuleInLayer; LoaderError artifact-invalid, module-too-large, module-empty,
 * load-failed; and any error from `chunks`
 */
export async function* moduleInLayer(
  chunks: AsyncIterable<Uint8Array>,
  options: {
    readonly maxModuleBytes: number;
    readonly maxExpandedBytes?: number;
    readonly path?: string | null;
    readonly signal?: AbortSignal;
  },
): AsyncGenerator<Uint8Array> {
  const { maxModuleBytes, path = null } = options;
  const limits: Limits = {
    maxModuleBytes,
    maxExpandedBytes: options.maxExpandedBytes ?? 8 * maxModuleBytes,
    expandedBytes: 0,
  };
  const delivered = byteReader(chunks);
  const expanded = byteReader(expand(delivered, limits, options.signal));
  try {
    yield* moduleIn(expanded, path === null ? MODULE_NAMES : [path], limits);
  } finally {
    await expanded.close();
    await delivered.close();
  }
}

/** A layer's size limits, and the number of bytes decompressed so far. */
interface Limits {
  readonly maxModuleBytes: number;
  readonly maxExpandedBytes: number;
  expandedBytes: number;
}

async function* moduleIn(
  expanded: ByteReader,
  moduleNames: readonly string[],
  limits: Limits,
): AsyncGenerator<Uint8Array> {
  await refuseNonTar(expanded);
  const archive = tarArchive(expanded, limits.maxExpandedBytes);
  let contents = NO_CONTENTS;
  let found: TarEntry | null = null;
  for (;;) {
    const entry = await archive.next();
    if (entry === null) break;
    if (!moduleNames.includes(entry.name)) {
      contents = mergeContents(contents, contentsOfEntry(entry.name));
      continue;
    }
    if (found !== null) throw duplicateModuleError(found, entry);
    found = entry;
    checkModule(found, limits.maxModuleBytes);
    yield* archive.data();
  }
  if (found === null) throw new NoModuleInLayer(contents, limits.expandedBytes);
}

/**
 * Detects an empty layer or a raw module, which would otherwise fail with an unhelpful tar error.
 */
async function refuseNonTar(expanded: ByteReader): Promise<void> {
  const block = await expanded.peek(512);
  if (block.length === 0)
    throw refuse("artifact-invalid", "the layer has no bytes");
  if (Buffer.from(block.subarray(0, 4)).toString("latin1") === "\0asm") {
    throw refuse(
      "artifact-invalid",
      "the layer is a bare wasm binary, but its media type says tar archive",
    );
  }
}

function checkModule(entry: TarEntry, maxModuleBytes: number): void {
  const name = quoted(entry.name);
  if (entry.kind !== "file") {
    throw refuse(
      "artifact-invalid",
      `${name} in the layer is a ${entry.kind}, expected a regular file`,
    );
  }
  if (entry.sizeBytes === 0)
    throw refuse("module-empty", `${name} in the layer is empty`);
  if (entry.sizeBytes > maxModuleBytes) {
    throw refuse(
      "module-too-large",
      `${name} in the layer has ${entry.sizeBytes} bytes, --max-module-size allows ${formatQuantity(maxModuleBytes)}`,
    );
  }
}

function duplicateModuleError(first: TarEntry, second: TarEntry): LoaderError {
  return refuse(
    "artifact-invalid",
    `the layer has more than one module: ${quoted(first.name)} and ${quoted(second.name)}`,
  );
}

/** Describes the expected and actual entries of archives without a module, for error messages. */
export function describeEntries({
  entryCount,
  shownNames,
}: LayerContents): string {
  const others = entryCount - shownNames.length;
  const got = [...shownNames, ...(others > 0 ? [`${others} more`] : [])].join(
    ", ",
  );
  return `expected a regular file ${MODULE_NAMES.join(" or ")}, got ${got === "" ? "an empty archive" : got}`;
}

async function* expand(
  delivered: ByteReader,
  limits: Limits,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const { maxExpandedBytes } = limits;
  for await (const chunk of decompressed(delivered, maxExpandedBytes, signal)) {
    limits.expandedBytes += chunk.length;
    if (limits.expandedBytes > maxExpandedBytes) {
      throw refuse(
        "artifact-invalid",
        `the layer expands to more than ${maxExpandedBytes} bytes, which is the limit`,
      );
    }
    yield chunk;
  }
}

async function* decompressed(
  delivered: ByteReader,
  maxExpandedBytes: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const head = await delivered.peek(4);
  if (head[0] === 0x1f && head[1] === 0x8b) yield* gunzip(rest(delivered));
  else if (isZstd(head))
    yield* unzstd(rest(delivered), maxExpandedBytes, signal);
  else yield* rest(delivered);
}
