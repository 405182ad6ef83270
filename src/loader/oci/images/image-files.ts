import { refuse } from "../../error.js";
import { mergeContents, NO_CONTENTS } from "../archives/layer-contents.js";
import { NoModuleInLayer, describeEntries } from "../archives/tar-layer.js";

/** A file in a layer. */
export interface FileInLayer<L> {
  readonly layer: L;
  /** The file's exact name in the archive; null for `fn.wasm` in the image's root. */
  readonly path: string | null;
}

/**
 * Finds the module in a container image, where each COPY and WORKDIR is a layer. Prefers `fn.wasm`
 * in the root of the topmost layer that has one, as a container would see it. Otherwise uses the
 * only `fn.wasm` in any directory.
 * @param layers topmost first
 * @param maxExpandedBytes limit on the total decompressed size of the searched layers
 * @param unpack extracts a file from a layer; throws NoModuleInLayer if it is missing
 * @throws LoaderError artifact-invalid if there is no module, and any error from `unpack`
 */
export async function findInImage<L, T>(
  layers: readonly L[],
  maxExpandedBytes: number,
  unpack: (file: FileInLayer<L>, maxExpandedBytes: number) => Promise<T>,
): Promise<{ readonly file: FileInLayer<L>; readonly unpacked: T }> {
  const misses: { readonly layer: L; readonly miss: NoModuleInLayer }[] = [];
  let remainingBytes = maxExpandedBytes;
  for (const layer of layers) {
    try {
      const file = { layer, path: null };
      return { file, unpacked: await unpack(file, remainingBytes) };
    } catch (thrown) {
      if (!(thrown instanceof NoModuleInLayer)) throw thrown;
      misses.push({ layer, miss: thrown });
      remainingBytes -= thrown.expandedBytes;
      if (thrown.contents.hasWhiteout) break;
    }
  }
  const [file, second] = misses.flatMap(({ layer, miss }) =>
    miss.contents.modulePaths.map((path) => ({ layer, path })),
  );
  if (file !== undefined && second === undefined)
    return { file, unpacked: await unpack(file, maxExpandedBytes) };
  const [only, ...others] = misses.map(({ miss }) => miss);
  if (only !== undefined && others.length === 0) throw only;
  const contents = misses
    .map(({ miss }) => miss.contents)
    .reduce(mergeContents, NO_CONTENTS);
  throw refuse(
    "artifact-invalid",
    `none of the ${layers.length} layers has a module: ${describeEntries(contents)}`,
  );
}
