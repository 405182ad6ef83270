import { spawnSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
} from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

import { filesBelow, sha256 } from "./content.mjs";

/** The choices of `module init --lang`, which are folders of examples/. */
const LANGUAGES = /** @type {string[]} */ (
  createRequire(import.meta.url)("../../src/cli/module/init/languages.json")
);

/** Also the choice of `module init --example`. */
const FOLDERS = [...LANGUAGES, "database"];

/** What builds and tests leave in them. */
const BUILT = new Set([
  ...["out", "node_modules", "target", ".venv", "build", "gen", "__pycache__"],
]);

/**
 * Copies what `module init` writes, the templates and the Database example, under names that npm
 * lets into packages: without the dot of `.gitignore` and `.npmrc`.
 *
 * @param {string} root the clone, or its files without git
 * @param {string} to gets a folder for each of them
 */
export function copyInitFiles(root, to) {
  for (const file of initFiles(root)) {
    const { dir, base } = path.parse(file);
    const copy = path.join(to, dir, base.replace(/^\./, ""));
    mkdirSync(path.dirname(copy), { recursive: true });
    copyFileSync(path.join(root, "examples", file), copy);
    chmodSync(copy, isExecutable(root, file) ? 0o755 : 0o644);
  }
}

/**
 * What a copy of them would depend on.
 *
 * @param {string} root
 * @returns {unknown} JSON
 */
export function initFilesStamp(root) {
  return initFiles(root).map((file) => [
    file,
    isExecutable(root, file),
    sha256(readFileSync(path.join(root, "examples", file))),
  ]);
}

/**
 * @param {string} root
 * @returns {string[]} below examples/, sorted
 */
export function initFiles(root) {
  const examples = path.join(root, "examples");
  const files =
    trackedFiles(root) ??
    FOLDERS.flatMap((folder) => filesBelow(examples, folder, BUILT));
  return files.sort();
}

/**
 * @param {string} root
 * @returns {string[] | null} null where git does not know them
 */
function trackedFiles(root) {
  // Else it may be a package within somebody's repository.
  if (!existsSync(path.join(root, ".git"))) return null;
  const examples = path.join(root, "examples");
  const { status, stdout } = spawnSync(
    "git",
    ["ls-files", "-z", "--", ...FOLDERS],
    { cwd: examples, encoding: "utf8" },
  );
  if (status !== 0) return null;
  return stdout
    .split("\0")
    .filter((file) => file !== "" && existsSync(path.join(examples, file)));
}

/**
 * @param {string} root
 * @param {string} file below examples/
 * @returns {boolean}
 */
function isExecutable(root, file) {
  return (statSync(path.join(root, "examples", file)).mode & 0o100) !== 0;
}
