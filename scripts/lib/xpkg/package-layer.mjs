import { Buffer } from "node:buffer";

import { labelsOf, layerOf, withLayer } from "./image.mjs";
import { XpkgError } from "./xpkg-error.mjs";

/** @import { Image, JsonObject } from "./image.mjs" */

/** The annotation that marks the package layer. With `:<digest>` appended, it is an image label. */
export const PACKAGE_ANNOTATION = "io.crossplane.xpkg";

/** The one file of the package's layer. */
export const PACKAGE_FILE = "package.yaml";

/**
 * Adds the package layer to an image. A label identifies that layer, because archives have no
 * annotations.
 *
 * @param {Image} image
 * @param {string} stream the text of package.yaml
 * @returns {Image}
 * @throws {XpkgError} when it is a package already
 */
export function addPackage(image, stream) {
  if (packageDigests(image.config).length > 0) {
    throw new XpkgError("the image is already a Crossplane package");
  }
  const layer = layerOf([
    { path: PACKAGE_FILE, mode: 0o644, bytes: Buffer.from(stream) },
  ]);
  return withLayer(image, layer, "build-xpkg", {
    Labels: {
      ...labelsOf(image.config),
      [`${PACKAGE_ANNOTATION}:${layer.digest}`]: "base",
    },
  });
}

/**
 * Returns the layers that the image's labels mark as the package. A valid package has exactly one.
 *
 * @param {JsonObject} config
 * @returns {string[]} their digests
 */
export function packageDigests(config) {
  return Object.entries(labelsOf(config))
    .filter(([, value]) => value === "base")
    .map(([name]) => name)
    .filter((name) => name.startsWith(`${PACKAGE_ANNOTATION}:`))
    .map((name) => name.slice(PACKAGE_ANNOTATION.length + 1));
}
