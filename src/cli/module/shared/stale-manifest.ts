/** Detects that a project's module manifest was edited after the build copied it to `out/`. */
import { stat } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

import { toManifestLayer } from "../../../admission/index.js";
import { readFileText } from "../../files/text.js";
import { exists, MANIFEST_NAME, shownPath } from "./project-files.js";

export interface ManifestMismatch {
  readonly message: string;
  /** False if the copy was written last, as by a release job that sets its version. */
  readonly isStale: boolean;
}

/**
 * Compares the manifest next to a module with its project's. Comments and formatting are ignored.
 * @throws FileError
 */
export async function findManifestMismatch(
  wasmFile: string,
): Promise<ManifestMismatch | null> {
  const directory = dirname(wasmFile);
  if (basename(resolve(directory)) !== "out") return null;
  const copy = join(directory, MANIFEST_NAME);
  const source = join(directory, "..", MANIFEST_NAME);
  if (!(await exists(copy)) || !(await exists(source))) return null;
  if ((await contentOf(copy)).equals(await contentOf(source))) return null;
  return {
    message: `${shownPath(copy)} differs from ${shownPath(source)}: build the module again`,
    isStale: (await stat(copy)).mtimeMs <= (await stat(source)).mtimeMs,
  };
}

async function contentOf(file: string): Promise<Buffer> {
  const bytes = Buffer.from(await readFileText(file));
  const layer = toManifestLayer(bytes);
  return layer.kind === "ok" ? Buffer.from(layer.value.layerBytes) : bytes;
}
