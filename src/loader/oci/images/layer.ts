import { MAX_MODULE_MANIFEST_BYTES } from "../../limits.js";
import { quoted } from "../../../common/errors.js";
import type { Digest } from "../../../common/ports.js";
import { type LoaderError, refuse } from "../../error.js";
import { formatQuantity } from "../../../util/formats/quantity.js";
import type { Descriptor } from "./descriptor.js";
import type { ImageManifest } from "./image-manifest.js";

/** The layers of an OCI artifact that contain the module and the module manifest. */
export interface ModuleLayers {
  /** The module's layer, or the tar layers to search, topmost first. Never empty. */
  readonly modules: readonly Descriptor[];
  /** `tar` means that the module is a file in one of the layers; see `findInImage`. */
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
/**
 * Module manifest media types, in order of preference. An artifact built for both runtimes has one
 * layer of each.
 */
const MANIFEST_TYPES: readonly string[] = [
  "application/vnd.wasmfn.manifest.v1+json",
  "application/vnd.guestfn.manifest.v1+json",
];
/** The OCI placeholder for an artifact without layers. */
const EMPTY_TYPE = "application/vnd.oci.empty.v1+json";
/**
 * A single layer of unknown type is treated as a raw module, unless its media type matches this
 * pattern.
 */
const NOT_RAW_TYPE =
  /nondistributable|foreign|encrypted|[./+-](?:tar|tgz|gzip|zstd|zip|bzip2|xz|lz4|squashfs)(?:[./+-]|$)/iu;

const MAX_TYPES_SHOWN = 8;

/**
 * Selects the layer with a Wasm media type. If there is none, selects the tar layers of a container
 * image, or the only layer besides the module manifest. The config and its media type are ignored.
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
  if (lone === undefined) throw noModuleLayerError(layers);
  if (others.every(({ mediaType }) => TAR_TYPES.includes(mediaType)))
    return { modules: others.reverse(), form: "tar", manifestLayer };
  if (second !== undefined || NOT_RAW_TYPE.test(lone.mediaType))
    throw noModuleLayerError(layers);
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
    `its layer has ${sizeBytes} bytes, --max-module-size allows ${formatQuantity(maxModuleBytes)}`,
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

function noModuleLayerError(layers: readonly Descriptor[]): LoaderError {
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
