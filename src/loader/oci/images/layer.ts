import { MAX_MODULE_MANIFEST_BYTES } from "../../limits.js";
import { quoted } from "../../../common/errors.js";
import type { Digest } from "../../../common/ports.js";
import { type LoaderError, refuse } from "../../error.js";
import type { Descriptor } from "./descriptor.js";
import type { ImageManifest } from "./image-manifest.js";

/** Which layers of an artifact are the module and its manifest. */
export interface ModuleLayers {
  /** The module; or, from the uppermost down, where it is looked for. At least one. */
  readonly modules: readonly Descriptor[];
  /** `tar`: the module is a file in one of them, see `findInImage`. */
  readonly form: "wasm" | "tar";
  /** At most 64 KiB. */
  readonly manifestLayer: Descriptor | null;
}

const WASM_TYPES: readonly string[] = [
  "application/wasm",
  "application/vnd.wasm.content.layer.v1+wasm",
  "application/vnd.module.wasm.content.layer.v1+wasm",
];
const TAR_TYPES: readonly string[] = [
  "application/vnd.oci.image.layer.v1.tar",
  "application/vnd.oci.image.layer.v1.tar+gzip",
  "application/vnd.oci.image.layer.v1.tar+zstd",
  "application/vnd.docker.image.rootfs.diff.tar",
  "application/vnd.docker.image.rootfs.diff.tar.gzip",
  "application/vnd.docker.image.rootfs.diff.tar.zstd",
];
/** Of a module's manifest. An artifact for both runtimes has one of each, and the first is ours. */
const MANIFEST_TYPES: readonly string[] = [
  "application/vnd.wasmfn.manifest.v1+json",
  "application/vnd.guestfn.manifest.v1+json",
];
/** Stands in for no layer at all. */
const EMPTY_TYPE = "application/vnd.oci.empty.v1+json";
/** A lone layer of another type is taken for a bare module, but surely not one of these. */
const PACKED =
  /nondistributable|foreign|encrypted|[./+-](?:tar|tgz|gzip|zstd|zip|bzip2|xz|lz4|squashfs)(?:[./+-]|$)/iu;

const MAX_TYPES_SHOWN = 8;

/**
 * Finds the module by its layer's media type; where no layer has one that is a module's, it is the
 * only layer besides the module's manifest, or in the layers of an image. The config and its media
 * type do not matter.
 * @throws LoaderError artifact-invalid
 */
export function chooseLayers({ layers }: ImageManifest): ModuleLayers {
  const manifestLayer = findManifest(layers);
  if (
    manifestLayer !== null &&
    manifestLayer.sizeBytes > MAX_MODULE_MANIFEST_BYTES
  ) {
    throw refuse(
      "artifact-invalid",
      `the module manifest's layer has ${manifestLayer.sizeBytes} bytes, at most ${MAX_MODULE_MANIFEST_BYTES} are allowed`,
    );
  }
  const byType = atMostOne(
    layers.filter(({ mediaType }) => WASM_TYPES.includes(mediaType)),
    (count, first, second) =>
      `the artifact has ${count} layers whose type is that of a module, expected one: ${first} and ${second}`,
  );
  if (byType !== null)
    return { modules: [byType], form: "wasm", manifestLayer };

  const others = layers.filter(
    ({ mediaType }) =>
      !MANIFEST_TYPES.includes(mediaType) && mediaType !== EMPTY_TYPE,
  );
  const [lone, second] = others;
  if (lone === undefined) throw nothingMatches(layers);
  if (others.every(({ mediaType }) => TAR_TYPES.includes(mediaType)))
    return { modules: others.reverse(), form: "tar", manifestLayer };
  if (second !== undefined || PACKED.test(lone.mediaType))
    throw nothingMatches(layers);
  return { modules: [lone], form: "wasm", manifestLayer };
}

/** @throws LoaderError module-empty, module-too-large */
export function checkLayerSize(
  { sizeBytes }: Pick<Descriptor, "sizeBytes">,
  maxModuleBytes: number,
): void {
  if (sizeBytes === 0) throw refuse("module-empty", "its layer has no bytes");
  if (sizeBytes <= maxModuleBytes) return;
  throw refuse(
    "module-too-large",
    `its layer has ${sizeBytes} bytes, --max-module-size allows ${maxModuleBytes}`,
  );
}

function findManifest(layers: readonly Descriptor[]): Descriptor | null {
  for (const type of MANIFEST_TYPES) {
    const found = atMostOne(
      layers.filter(({ mediaType }) => mediaType === type),
      (count, first, second) =>
        `the artifact has ${count} layers of type ${type}, expected one: ${first} and ${second}`,
    );
    if (found !== null) return found;
  }
  return null;
}

function atMostOne(
  layers: readonly Descriptor[],
  tooMany: (count: number, first: Digest, second: Digest) => string,
): Descriptor | null {
  const [first, second] = layers;
  if (first === undefined) return null;
  if (second === undefined) return first;
  throw refuse(
    "artifact-invalid",
    tooMany(layers.length, first.digest, second.digest),
  );
}

function nothingMatches(layers: readonly Descriptor[]): LoaderError {
  const seen = layers
    .slice(0, MAX_TYPES_SHOWN)
    .map(({ mediaType }) => quoted(mediaType));
  const others = layers.length - seen.length;
  const got = [...seen, ...(others > 0 ? [`${others} more`] : [])].join(", ");
  return refuse(
    "artifact-invalid",
    `no layer is a module: got ${got === "" ? "no layers" : got}, expected a layer of type ${WASM_TYPES.join(", ")}, or as the only layers ${TAR_TYPES.join(", ")}`,
  );
}
