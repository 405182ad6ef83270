import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import path from "node:path";

import { sha256 } from "../content.mjs";
import { XpkgError } from "../xpkg/xpkg-error.mjs";

/** The directory beside the CLI in which the Python builder looks for the extensions. */
export const PYTHON_EXTENSIONS = "python-extensions";

const WASM_MAGIC = "\0asm";

/**
 * Copies the Python template's native extensions to a folder. The first call on a machine builds them.
 *
 * @param {string} root the clone
 * @param {string} to
 * @throws {XpkgError} when the build fails; it has printed why
 */
export function exportPythonExtensions(root, to) {
  const { status, error } = spawnSync(
    "python3",
    ["-B", "-m", "builder", "extensions", path.resolve(to)],
    { cwd: path.join(root, "sdk/python"), stdio: ["ignore", 2, 2] },
  );
  if (error !== undefined || status !== 0) {
    throw new XpkgError(
      "cannot build the Python extensions: see docs/python.md for the tools, or pass --python-extensions",
    );
  }
}

/**
 * Lists and checks the extensions that a template needs.
 *
 * @param {string} template the Python template's folder
 * @param {string} dir holds a folder for each extension
 * @returns {string[]} their files, relative to `dir`
 * @throws {XpkgError} when one is missing, or was built from other sources
 */
export function pythonExtensionFiles(template, dir) {
  const recipes = path.join(template, "wasmfn/recipes");
  const requirements = readFileSync(path.join(recipes, "sources.txt"), "utf8")
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"));
  return requirements.flatMap((requirement) => {
    // As Extension.key in sdk/python/builder/extensions.py.
    const [name, version] = requirement.split(/==| /);
    const recipe = readFileSync(path.join(recipes, `${name}.sh`), "utf8");
    const digest = sha256(`${requirement}\n${recipe}`).slice(0, 16);
    const key = `${name}-${version}-${digest}`;
    const files = [`${key}/extension.wasm`, `${key}/LICENSE`];
    const missing = files.find((file) => !existsSync(path.join(dir, file)));
    if (missing !== undefined)
      throw new XpkgError(`${dir}: expected the Python extension ${missing}`);
    const binary = path.join(dir, key, "extension.wasm");
    if (!readFileSync(binary, "latin1").startsWith(WASM_MAGIC))
      throw new XpkgError(`${binary}: expected a WebAssembly library`);
    return files;
  });
}
