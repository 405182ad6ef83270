import { quoted } from "../../../common/errors.js";
import { LoaderError, refuse } from "../../error.js";
import { type ByteReader, byteReader, rest } from "./byte-reader.js";
import { gunzip } from "./gunzip.js";
import { tarArchive, type TarEntry } from "./tar-archive.js";
import { isZstd, unzstd } from "./unzstd.js";

/** The only spellings of the module's name; nothing is cut off or cleaned up to get at one. */
const MODULE_NAMES: readonly string[] = ["fn.wasm", "./fn.wasm", "/fn.wasm"];
const MAX_NAMES_SHOWN = 5;

/** There is no module in a layer, though nothing else is wrong with it. */
export class NoModuleInLayer extends LoaderError {
  /** The names of all that is in it. */
  readonly names: readonly string[];
  /** What was read to know that. */
  readonly expandedBytes: number;

  constructor(names: readonly string[], expandedBytes: number) {
    super("artifact-invalid", `the layer has no module: ${whatIsThere(names)}`);
    this.names = names;
    this.expandedBytes = expandedBytes;
  }
}

/**
 * The bytes of the one module in a layer: a regular file `fn.wasm`, `./fn.wasm` or `/fn.wasm` of a
 * tar archive that is plain or compressed by gzip or zstd, which its first bytes tell and not its
 * media type. The archive may hold other files, but no second module and nothing else of that name.
 *
 * The module is good when the generator has come to its end and not before: what is wrong with the
 * layer may come after it. Closing the generator closes `chunks`.
 * @param options.maxExpandedBytes of the archive, compressed or not; default 8 × `maxModuleBytes`
 * @param options.path the module's name in the archive, to the letter, where it is another one
 * @param options.signal kills the process that decompresses zstd
 * @throws NoModuleInLayer; LoaderError artifact-invalid, module-too-large, module-empty, load-failed;
 *   and what `chunks` throws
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
  const bounds: Bounds = {
    maxModuleBytes,
    maxExpandedBytes: options.maxExpandedBytes ?? 8 * maxModuleBytes,
    expandedBytes: 0,
  };
  const delivered = byteReader(chunks);
  const expanded = byteReader(expand(delivered, bounds, options.signal));
  try {
    yield* moduleIn(expanded, path === null ? MODULE_NAMES : [path], bounds);
  } finally {
    await expanded.close();
    await delivered.close();
  }
}

/** How far a layer is read, and how far it has been. */
interface Bounds {
  readonly maxModuleBytes: number;
  readonly maxExpandedBytes: number;
  expandedBytes: number;
}

async function* moduleIn(
  expanded: ByteReader,
  moduleNames: readonly string[],
  bounds: Bounds,
): AsyncGenerator<Uint8Array> {
  await refuseWhatIsNoTar(expanded);
  const archive = tarArchive(expanded, bounds.maxExpandedBytes);
  const names: string[] = [];
  let found: TarEntry | null = null;
  for (;;) {
    const entry = await archive.next();
    if (entry === null) break;
    if (!moduleNames.includes(entry.name)) {
      names.push(entry.name);
      continue;
    }
    if (found !== null) throw secondModule(found, entry);
    found = entry;
    checkModule(found, bounds.maxModuleBytes);
    yield* archive.data();
  }
  if (found === null) throw new NoModuleInLayer(names, bounds.expandedBytes);
}

/** Without this, all that could be said of other bytes is that a checksum is wrong. */
async function refuseWhatIsNoTar(expanded: ByteReader): Promise<void> {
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
      `${name} in the layer has ${entry.sizeBytes} bytes, --max-module-size allows ${maxModuleBytes}`,
    );
  }
}

function secondModule(first: TarEntry, second: TarEntry): LoaderError {
  return refuse(
    "artifact-invalid",
    `the layer has more than one module: ${quoted(first.name)} and ${quoted(second.name)}`,
  );
}

/** What messages say of an archive, or several, without a module. */
export function whatIsThere(names: readonly string[]): string {
  const shown = names.slice(0, MAX_NAMES_SHOWN).map((name) => quoted(name, 60));
  const others = names.length - shown.length;
  const got = [...shown, ...(others > 0 ? [`${others} more`] : [])].join(", ");
  return `expected a regular file ${MODULE_NAMES.join(" or ")}, got ${got === "" ? "an empty archive" : got}`;
}

async function* expand(
  delivered: ByteReader,
  bounds: Bounds,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const { maxExpandedBytes } = bounds;
  for await (const chunk of decompressed(delivered, maxExpandedBytes, signal)) {
    bounds.expandedBytes += chunk.length;
    if (bounds.expandedBytes > maxExpandedBytes) {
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
