/**
 * A package manager may install a copy of a local folder or tarball (`file:`), and keep that copy after its source
 * has changed. This file detects such changes. Lock files also list indirect dependencies, so it reads those.
 */
import { createHash } from "node:crypto";
import * as fs from "node:fs";
import path from "node:path";

/**
 * @typedef {object} LocalPackage
 * @property {string} source the folder or tarball, relative to the lock file's folder
 * @property {string | undefined} [checksum] of a tarball
 * @property {string} [installedAt] for npm, the copy
 */

/** For each lock file that is not npm's, the entries of local packages. Yarn 2 and later detect changes themselves. */
const ENTRIES = {
  // pnpm copies folders again in every installation.
  "pnpm-lock.yaml": [
    /\{integrity: (?<checksum>[^,]+), tarball: '?file:(?<source>[^'}]+)/g,
  ],
  "yarn.lock": [
    /^\S[^\n]*?@(?:file:|(?=\.{0,2}\/))(?<source>[^",:\n]+)/gm,
    /^ {2}resolved "(?:file:|(?=\.{0,2}\/))(?<source>[^"#]+)#(?<checksum>\w{40})"/gm,
  ],
  "bun.lock": [
    /\["[^"]+?@(?:file:|(?=\.{0,2}\/))(?<source>[^"]+)"(?:.*"(?<checksum>sha512-[^"]+)")?/g,
  ],
};
/** A local dependency whose path needs no decoding or expansion. */
const LOCAL_PATH =
  /^(?:file:|link:|portal:|(?=\.{0,2}\/))(?!~|\/[/.])([^%#\\]+)$/;
/** Package managers write these files when they change node_modules. */
const INSTALL_RECORDS = [".package-lock.json", ".yarn-integrity"];

/**
 * @param {string} lockFile may be missing
 * @returns {LocalPackage[]} without those that are symbolic links, which are always current
 */
export function findLocalPackages(lockFile) {
  if (!fs.existsSync(lockFile)) return [];
  const text = fs.readFileSync(lockFile, "utf8");
  if (lockFile.endsWith(".json")) return npmPackages(text);
  const [, patterns = []] =
    Object.entries(ENTRIES).find(([name]) => lockFile.endsWith(name)) ?? [];
  return patterns
    .flatMap((pattern) => [...text.matchAll(pattern)])
    .map(({ groups }) => ({
      source: groups?.["source"] ?? "",
      checksum: groups?.["checksum"],
    }));
}

/**
 * @param {string} text of npm's lock file
 * @returns {LocalPackage[]}
 */
function npmPackages(text) {
  /** @type {Record<string, { resolved?: string, integrity?: string }>} */
  let packages;
  try {
    packages = JSON.parse(text).packages ?? {};
  } catch {
    // npm reports an invalid lock file.
    return [];
  }
  return Object.entries(packages).flatMap(
    ([installedAt, { resolved, integrity }]) =>
      resolved?.startsWith("file:")
        ? { source: resolved.slice(5), checksum: integrity, installedAt }
        : [],
  );
}

/**
 * @param {string} folder the folder with package.json
 * @returns {string | undefined} the path of the first local dependency that has no files
 */
export function findMissingDependency(folder) {
  /** @type {unknown[]} */
  let specifiers;
  try {
    const text = fs.readFileSync(path.join(folder, "package.json"), "utf8");
    const { dependencies, devDependencies } = JSON.parse(text.trim());
    specifiers = Object.values({ ...devDependencies, ...dependencies });
  } catch {
    // The package manager reports an invalid file.
    return undefined;
  }
  return specifiers
    .flatMap((specifier) => LOCAL_PATH.exec(String(specifier))?.[1] ?? [])
    .find((source) => {
      const target = path.resolve(folder, source);
      const stats = fs.statSync(target, { throwIfNoEntry: false });
      return (
        !stats || (stats.isDirectory() && fs.readdirSync(target).length === 0)
      );
    });
}

/**
 * The lock file pins a tarball's content. After a change, package managers silently install the old content from
 * their cache.
 *
 * @param {string} root the lock file's folder
 * @param {LocalPackage[]} packages
 * @returns {string | undefined} the first tarball that does not match its checksum
 */
export function findChangedTarball(root, packages) {
  return packages.find(({ source, checksum }) => {
    const file = path.resolve(root, source);
    const stats = fs.statSync(file, { throwIfNoEntry: false });
    if (checksum === undefined || !stats?.isFile()) return false;
    // Yarn has a hexadecimal SHA-1. The others have the format of Subresource Integrity.
    const algorithm = /^(sha\d+)-/.exec(checksum)?.[1];
    const digest = createHash(algorithm ?? "sha1")
      .update(fs.readFileSync(file))
      .digest(algorithm === undefined ? "hex" : "base64");
    return !checksum.includes(digest);
  })?.source;
}

/**
 * Calls `install`, and records the sources that it installed.
 *
 * @param {string} root the folder with node_modules
 * @param {() => LocalPackage[]} list
 * @param {(isStale: boolean) => void} install must replace the copies if `isStale` is true
 * @returns {void}
 */
export function trackLocalPackages(root, list, install) {
  const stamp = path.join(root, "node_modules/.wasmfn-local-packages");
  const before = fingerprint(root, list());
  const recorded = fs.existsSync(stamp) && fs.readFileSync(stamp, "utf8");
  const isStale = before !== undefined && before !== recorded;
  const installedAt = installTimes(root);
  install(isStale);
  if (!isStale && installTimes(root) === installedAt) return;
  // A package's `prepare` script may have changed its source.
  const after = fingerprint(root, list());
  if (after !== undefined && canAccess(path.dirname(stamp), fs.constants.W_OK))
    fs.writeFileSync(stamp, after);
}

/**
 * Hashes content and not times, because generators rewrite unchanged files.
 *
 * @param {string} root
 * @param {LocalPackage[]} packages
 * @returns {string | undefined} undefined without packages
 */
function fingerprint(root, packages) {
  if (packages.length === 0) return undefined;
  // Another installation may have copied other content.
  const hash = createHash("sha256").update(installTimes(root));
  for (const source of new Set(packages.map((each) => each.source)))
    for (const file of filesAt(path.resolve(root, source))) {
      const content = fs.readFileSync(file);
      hash.update(`${path.relative(root, file)}\0${content.length}\0`);
      hash.update(content);
    }
  return hash.digest("hex");
}

/**
 * @param {string} root
 * @returns {string}
 */
function installTimes(root) {
  return INSTALL_RECORDS.map((name) => path.join(root, "node_modules", name))
    .map((file) => fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs)
    .join();
}

/**
 * @param {string} source a file or a folder, which may be missing or unreadable
 * @returns {string[]}
 */
function filesAt(source) {
  if (!canAccess(source, fs.constants.R_OK)) return [];
  const stats = fs.statSync(source);
  if (!stats.isDirectory()) return stats.isFile() ? [source] : [];
  return fs
    .readdirSync(source, { withFileTypes: true })
    .filter(({ name }) => name !== "node_modules" && name !== ".git")
    .flatMap((entry) => {
      const file = path.join(source, entry.name);
      // A package may contain this project, whose files change with every edit.
      if (entry.isDirectory())
        return file === process.cwd() ? [] : filesAt(file);
      return entry.isFile() ? filesAt(file) : [];
    })
    .sort();
}

/**
 * @param {string} file
 * @param {number} mode
 * @returns {boolean}
 */
export function canAccess(file, mode) {
  try {
    fs.accessSync(file, mode);
    return true;
  } catch {
    return false;
  }
}
