import { Buffer } from "node:buffer";
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import path from "node:path";

import { attempt } from "./attempt.mjs";
import { digestOf } from "./image.mjs";
import { PACKAGE_ANNOTATION, packageDigests } from "./package-layer.mjs";
import { XpkgError } from "./xpkg-error.mjs";

/** @import { Image } from "./image.mjs" */

export const MEDIA_TYPES = {
  index: "application/vnd.oci.image.index.v1+json",
  manifest: "application/vnd.oci.image.manifest.v1+json",
  config: "application/vnd.oci.image.config.v1+json",
  layer: "application/vnd.oci.image.layer.v1.tar+gzip",
};

/**
 * @typedef {{ mediaType: string, digest: string, size: number }} Descriptor
 */

/**
 * Returns the files of an OCI layout with one image, or with a multi-platform index. The package
 * layer is annotated.
 *
 * @param {readonly Image[]} images
 * @returns {Map<string, Buffer>} by their paths
 */
export function ociLayout(images) {
  /** @type {Map<string, Buffer>} */
  const files = new Map();
  /**
   * @param {string} mediaType
   * @param {Buffer} bytes
   * @returns {Descriptor}
   */
  const store = (mediaType, bytes) => {
    const digest = digestOf(bytes);
    files.set(blobPath(digest), bytes);
    return { mediaType, digest, size: bytes.length };
  };
  /**
   * @param {string} mediaType
   * @param {object} document
   * @returns {Descriptor}
   */
  const storeJson = (mediaType, document) =>
    store(
      mediaType,
      Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType, ...document })),
    );

  const manifests = images.map(({ config, layers }) => {
    const annotated = packageDigests(config);
    return {
      ...storeJson(MEDIA_TYPES.manifest, {
        config: store(MEDIA_TYPES.config, Buffer.from(JSON.stringify(config))),
        layers: layers.map(({ gzip, digest }) => ({
          ...store(MEDIA_TYPES.layer, gzip),
          ...(annotated.includes(digest) && {
            annotations: { [PACKAGE_ANNOTATION]: "base" },
          }),
        })),
      }),
      platform: platformOf(config),
    };
  });
  // With several top-level descriptors, tools that copy a layout would need an image name.
  const top =
    manifests.length === 1
      ? manifests
      : [storeJson(MEDIA_TYPES.index, { manifests })];
  const index = {
    schemaVersion: 2,
    mediaType: MEDIA_TYPES.index,
    manifests: top,
  };
  files.set("index.json", Buffer.from(JSON.stringify(index)));
  files.set("oci-layout", Buffer.from('{"imageLayoutVersion":"1.0.0"}'));
  return files;
}

/**
 * Creates a layout's directory, or accepts an existing empty one.
 *
 * @param {string} dir
 * @throws {XpkgError} if the directory is not empty, or cannot be created
 */
export function makeLayoutDir(dir) {
  attempt("make", dir, () => {
    makeDirs(path.resolve(dir));
  });
  if (attempt("read", dir, () => readdirSync(dir)).length > 0) {
    throw new XpkgError(`${dir} is not empty: expected a new directory`);
  }
}

/**
 * Writes a layout to a new or empty directory.
 *
 * @param {string} dir
 * @param {Map<string, Buffer>} files
 * @throws {XpkgError} if the directory is not empty, or is not writable
 */
export function writeLayout(dir, files) {
  makeLayoutDir(dir);
  for (const [name, bytes] of files) {
    const file = path.join(dir, name);
    attempt("write", file, () => {
      makeDirs(path.dirname(file));
      writeFileSync(file, bytes);
    });
  }
}

/**
 * Node's recursive mkdir loops forever on a file system that cannot create directories, such as
 * /proc.
 *
 * @param {string} dir absolute
 */
function makeDirs(dir) {
  if (existsSync(dir)) return;
  makeDirs(path.dirname(dir));
  mkdirSync(dir);
}

/**
 * @param {string} digest
 * @returns {string} the blob's path in a layout
 */
export function blobPath(digest) {
  return `blobs/${digest.replace(":", "/")}`;
}

/**
 * Returns the `platform` field of an image's entry in an index.
 *
 * @param {import("./image.mjs").JsonObject} config
 * @returns {{ architecture: unknown, os: unknown, variant?: unknown }}
 */
export function platformOf(config) {
  const { architecture, os, variant } = config;
  return { architecture, os, ...(variant === undefined ? {} : { variant }) };
}
