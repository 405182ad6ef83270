/**
 * Installs the project's dependencies with its own package manager, and the build tools with npm. Never changes a
 * lock file. Exits with 69 if the package manager is missing.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import path from "node:path";

/** In order of precedence, unless package.json has `packageManager`. */
const LOCK_FILES = {
  "npm-shrinkwrap.json": "npm",
  "package-lock.json": "npm",
  "pnpm-lock.yaml": "pnpm",
  "yarn.lock": "yarn",
  "bun.lock": "bun",
  "bun.lockb": "bun",
};
/** The SDK may be a development dependency, which NODE_ENV=production would omit. */
const NPM_FLAGS = [
  "--no-fund",
  "--no-audit",
  "--loglevel=error",
  "--include=dev",
];

const project = process.cwd();
const manager = findManager();
// For a member of a workspace, this is the workspace's root, which has the lock file and .npmrc.
const npmRoot = outputOf("npm", "prefix") ?? project;
if (manager === "npm") installWithNpm(npmRoot, () => []);
else installWith(manager);
installWithNpm(path.join(project, "wasmfn"), registryFlags);

/**
 * Returns the package manager of the nearest folder that names one or has a lock file.
 *
 * @returns {string}
 */
function findManager() {
  for (let folder = project; ; folder = path.dirname(folder)) {
    const has = (/** @type {string} */ file) =>
      existsSync(path.join(folder, file));
    const locks = Object.entries(LOCK_FILES).filter(([file]) => has(file));
    const found =
      declaredManager(folder) ??
      locks[0]?.[1] ??
      (has("pnpm-workspace.yaml") ? "pnpm" : undefined);
    for (const [file] of locks.filter(([, owner]) => owner !== found))
      console.error(
        `note: using ${found}, and ignoring ${file}; "packageManager" in package.json selects the package manager`,
      );
    if (found !== undefined) return found;
    if (has(".git") || folder === path.dirname(folder)) return "npm";
  }
}

/**
 * @param {string} folder
 * @returns {string | undefined}
 */
function declaredManager(folder) {
  const file = path.join(folder, "package.json");
  if (!existsSync(file)) return undefined;
  const text = readFileSync(file, "utf8");
  if (text.includes("\0")) fail(1, `${file} is UTF-16: save it as UTF-8`);
  return /"packageManager"\s*:\s*"(npm|pnpm|yarn|bun)@/.exec(text)?.[1];
}

/**
 * @param {string} folder
 * @param {() => string[]} flags
 * @returns {void}
 */
function installWithNpm(folder, flags) {
  const modifiedAt = (/** @type {string} */ file) =>
    statSync(path.join(folder, file), { throwIfNoEntry: false })?.mtimeMs;
  const lockedAt =
    modifiedAt("npm-shrinkwrap.json") ?? modifiedAt("package-lock.json");
  if (lockedAt !== undefined) {
    const installedAt = modifiedAt("node_modules/.package-lock.json") ?? 0;
    if (installedAt < lockedAt)
      run(folder, "npm", "ci", ...NPM_FLAGS, ...flags());
  } else if (modifiedAt("node_modules") === undefined) {
    console.error(
      `note: ${folder} has no lock file, so npm installs the newest allowed versions`,
    );
    run(
      folder,
      "npm",
      "install",
      "--no-package-lock",
      ...NPM_FLAGS,
      ...flags(),
    );
  }
}

/**
 * @param {string} name a package manager other than npm
 * @returns {void}
 */
function installWith(name) {
  const version = outputOf(name, "--version");
  if (version === undefined) {
    if (!existsSync("node_modules") && !existsSync(".pnp.cjs"))
      fail(
        69,
        `this project uses ${name}: install it${name === "bun" ? "" : ", for example with `corepack enable`"}`,
      );
    console.error(
      `note: ${name} is missing, so the installed packages are not checked against its lock file`,
    );
  } else if (name !== "yarn") {
    run(
      project,
      name,
      "install",
      "--frozen-lockfile",
      ...(name === "pnpm" ? ["--loglevel=error"] : []),
    );
  } else if (version.startsWith("1.")) {
    // A module does not run on this Node.js.
    run(
      project,
      name,
      "install",
      "--frozen-lockfile",
      "--ignore-engines",
      "--silent",
    );
  } else {
    run(project, name, "install", "--immutable");
  }
}

/**
 * Makes npm use the registry and credentials of the project's .npmrc, which it would not read in wasmfn/.
 *
 * @returns {string[]}
 */
function registryFlags() {
  const config = path.join(npmRoot, ".npmrc");
  if (!existsSync(config) || !/registry\s*=/.test(readFileSync(config, "utf8")))
    return [];
  // The user's own registry setting would take precedence over the global configuration.
  const registry = outputOf(
    "npm",
    "config",
    "get",
    "registry",
    `--prefix=${npmRoot}`,
  );
  return [
    `--globalconfig=${config}`,
    "--include=optional",
    ...(registry ? [`--registry=${registry}`] : []),
  ];
}

/**
 * @param {string} program
 * @param {string[]} args
 * @returns {string | undefined} undefined if the program is missing or fails
 */
function outputOf(program, ...args) {
  const { status, stdout } = spawnSync(program, args, { encoding: "utf8" });
  return status === 0 ? stdout.trim() : undefined;
}

/**
 * @param {string} cwd
 * @param {string} program
 * @param {string[]} args
 * @returns {void}
 */
function run(cwd, program, ...args) {
  const { status } = spawnSync(program, args, { cwd, stdio: [0, 2, 2] });
  if (status !== 0) fail(1, `${program} ${args[0]} failed in ${cwd}`);
}

/**
 * @param {number} exitCode
 * @param {string} message
 * @returns {never}
 */
function fail(exitCode, message) {
  console.error(message);
  process.exit(exitCode);
}
