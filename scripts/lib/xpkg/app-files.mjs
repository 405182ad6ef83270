import { Buffer } from "node:buffer";
import { lstatSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";

import { thirdPartyLicences } from "../third-party-licences.mjs";
import { withProductionPackages } from "./production-packages.mjs";
import { XpkgError } from "./xpkg-error.mjs";

/** @import { TarEntry } from "./tar-writer.mjs" */

/** The runtime's directory in the image. */
export const APP_DIR = "app";

/** The binaries that `npm run build` compiles from native/, and src/engine/native.ts loads. */
export const NATIVE_FILES = [
  "build/native/wasmtime-compile",
  "build/native/wasmtime-node.node",
];

/** npm's own metadata and command links, which the runtime does not use. */
const SKIPPED = new Set([".bin", ".package-lock.json"]);

/** It has only a link into charts/, which is not packaged. */
const LINKED_DOCS = "/docs/observability";

/**
 * Returns the runtime's files and production dependencies. All users can read them, and only root can
 * write them.
 *
 * @param {string} root the clone, after `npm run build`
 * @returns {TarEntry[]}
 * @throws {XpkgError} when it was not built, or npm fails
 */
export function appFiles(root) {
  const files = ownFiles(root, APP_DIR);
  const packages = withProductionPackages(root, (nodeModules) =>
    filesBelow(nodeModules, `${APP_DIR}/node_modules`),
  );
  const licences = {
    path: `${APP_DIR}/THIRD-PARTY-LICENSES`,
    mode: 0o644,
    bytes: Buffer.from(thirdPartyLicences(root)),
  };
  return withDirectories([...files, licences, ...packages]);
}

/**
 * Returns package.json, the licence and the paths in its `files` field.
 *
 * @param {string} root the clone, after `npm run build`
 * @param {string} dir their directory in the archive
 * @returns {TarEntry[]}
 * @throws {XpkgError} when it was not built
 */
export function ownFiles(root, dir) {
  const manifest = /** @type {{ files: string[] }} */ (
    JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"))
  );
  const own = [...manifest.files, "package.json", "LICENSE"];
  const missing = [...own, "dist/main.js"].find((name) => !exists(root, name));
  if (missing !== undefined) {
    throw new XpkgError(`there is no ${missing}: run npm run build first`);
  }
  return own.flatMap((name) =>
    filesBelow(path.join(root, name), `${dir}/${name}`),
  );
}

/**
 * Adds one entry for each parent directory of the files.
 *
 * @param {readonly TarEntry[]} files
 * @returns {TarEntry[]}
 */
export function withDirectories(files) {
  const directories = new Set(files.flatMap(({ path: name }) => above(name)));
  return [
    ...[...directories].map((name) => ({
      path: name,
      mode: 0o755,
      bytes: null,
    })),
    ...files,
  ];
}

/**
 * @param {string} name
 * @returns {string[]}
 */
function above(name) {
  const parts = name.split("/").slice(0, -1);
  return parts.map((_, index) => parts.slice(0, index + 1).join("/"));
}

/**
 * @param {string} file a file, or a directory to read recursively
 * @param {string} name its path in the archive
 * @returns {TarEntry[]}
 */
export function filesBelow(file, name) {
  if (file.endsWith(LINKED_DOCS)) return [];
  const stat = lstatSync(file);
  if (stat.isDirectory()) {
    return readdirSync(file)
      .filter((entry) => !SKIPPED.has(entry))
      .flatMap((entry) =>
        filesBelow(path.join(file, entry), `${name}/${entry}`),
      );
  }
  if (!stat.isFile()) {
    throw new XpkgError(`${file} is neither a file nor a directory`);
  }
  // Ignores the builder's umask, because the image must run as any user.
  const mode = (stat.mode & 0o100) === 0 ? 0o644 : 0o755;
  return [{ path: name, mode, bytes: readFileSync(file) }];
}

/**
 * @param {string} root
 * @param {string} name
 * @returns {boolean}
 */
function exists(root, name) {
  const options = /** @type {const} */ ({ throwIfNoEntry: false });
  return lstatSync(path.join(root, name), options) !== undefined;
}
