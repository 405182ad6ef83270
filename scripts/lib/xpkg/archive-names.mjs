import { XpkgError } from "./xpkg-error.mjs";

/**
 * Names the archives: `name.xpkg` for one image, or `name-<architecture>.xpkg` for several.
 *
 * @param {string} output as in `name.xpkg`
 * @param {readonly import("./image.mjs").Image[]} images
 * @param {readonly string[]} files the images' source files, for error messages
 * @returns {string[]}
 * @throws {XpkgError} if two images have the same architecture
 */
export function archiveNames(output, images, files) {
  const architectures = images.map(({ config }) =>
    String(config["architecture"]),
  );
  const second = architectures.findIndex(
    (name, index) => architectures.indexOf(name) !== index,
  );
  const twice = architectures[second];
  if (twice !== undefined) {
    const first = architectures.indexOf(twice);
    throw new XpkgError(
      `there are two images for ${twice}: ${String(files[first])} and ${String(files[second])}`,
    );
  }
  return architectures.length === 1
    ? [output]
    : architectures.map(
        (name) => `${output.replace(/\.xpkg$/, "")}-${name}.xpkg`,
      );
}
