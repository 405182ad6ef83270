import { gunzipSync, gzipSync } from "node:zlib";

import { sha256 } from "../content.mjs";
import { tarOf } from "./tar-writer.mjs";
import { XpkgError } from "./xpkg-error.mjs";

/**
 * @typedef {object} Layer
 * @property {Buffer} gzip the compressed layer
 * @property {string} digest of `gzip`, as in `sha256:…`
 * @property {string} diffId the digest of the uncompressed layer
 *
 * @typedef {{ [name: string]: unknown }} JsonObject
 *
 * @typedef {object} Image
 * @property {JsonObject} config the OCI image config, whose `rootfs` matches `layers`
 * @property {Layer[]} layers
 */

/** The size limit of an uncompressed layer. */
export const MAX_LAYER_BYTES = 1024 * 1024 * 1024;

const LEVEL = 6;
const UNKNOWN_OS = 255;

/**
 * @param {Uint8Array} bytes
 * @returns {string} as in `sha256:…`
 */
export function digestOf(bytes) {
  return `sha256:${sha256(bytes)}`;
}

/**
 * Creates a layer with the files sorted by path. It is reproducible with one version of Node.
 *
 * @param {readonly import("./tar-writer.mjs").TarEntry[]} entries
 * @returns {Layer}
 * @throws {XpkgError} if a path is duplicated or too long
 */
export function layerOf(entries) {
  const sorted = [...entries].sort((a, b) => (a.path < b.path ? -1 : 1));
  const twice = sorted.find(
    ({ path }, index) => sorted[index + 1]?.path === path,
  );
  if (twice !== undefined) {
    throw new XpkgError(`a layer would have ${twice.path} twice`);
  }
  return compressed(tarOf(sorted));
}

/**
 * @param {Buffer} tar
 * @returns {Layer}
 */
export function compressed(tar) {
  const gzip = gzipSync(tar, { level: LEVEL });
  // zlib records the operating system in the header, which would change the digest.
  gzip[9] = UNKNOWN_OS;
  return { gzip, digest: digestOf(gzip), diffId: digestOf(tar) };
}

/**
 * @param {Buffer} gzip
 * @param {number} maxBytes
 * @returns {Buffer}
 * @throws {XpkgError} if the data is not valid gzip, or expands to more than `maxBytes`
 */
export function decompressed(gzip, maxBytes) {
  try {
    return gunzipSync(gzip, { maxOutputLength: maxBytes });
  } catch (cause) {
    const isLarge = cause instanceof RangeError;
    throw new XpkgError(
      isLarge
        ? `a layer is too large: expected at most ${maxBytes} bytes`
        : "a layer is damaged: it cannot be decompressed",
      { cause },
    );
  }
}

/**
 * Returns a copy of the image with an added layer and updated settings.
 *
 * @param {Image} image
 * @param {Layer} layer
 * @param {string} createdBy the layer's entry in the image's history
 * @param {JsonObject} settings override those in `config.config`
 * @returns {Image}
 */
export function withLayer(image, layer, createdBy, settings) {
  const { config } = image;
  const layers = [...image.layers, layer];
  const history = Array.isArray(config["history"])
    ? [...config["history"], { created_by: createdBy }]
    : undefined;
  return {
    layers,
    config: {
      ...config,
      config: { ...objectOr(config["config"]), ...settings },
      rootfs: { type: "layers", diff_ids: layers.map(({ diffId }) => diffId) },
      ...(history === undefined ? {} : { history }),
    },
  };
}

/**
 * The labels of an image.
 *
 * @param {JsonObject} config
 * @returns {JsonObject}
 */
export function labelsOf(config) {
  return objectOr(objectOr(config["config"])["Labels"]);
}

/**
 * @param {unknown} value
 * @returns {JsonObject} the value if it is an object, or else an empty object
 */
export function objectOr(value) {
  return isObject(value) ? value : {};
}

/**
 * @param {unknown} value
 * @returns {value is JsonObject}
 */
export function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
