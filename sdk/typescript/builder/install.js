/**
 * Installs the project's dependencies with its own package manager, and the build tools with npm. Never changes a
 * lock file. Exits with 69 if the package manager is missing.
 */
import { spawnSync } from "node:child_process";
import { constants, existsSync, readFileSync, rmSync, statSync } from "node:fs";
import path from "node:path";

import {
  canAccess,
  findChangedTarball,
  findLocalPackages,
  findMissingDependency,
  trackLocalPackages,
} from "./local-packages.js";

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
/** @type {Record<string, string[]>} */
const MANAGER_FLAGS = {
  // An optimistic installation would not copy local packages again.
  pnpm: ["--loglevel=error", "--config.optimistic-repeat-install=false"],
  // A module does not run on this Node.js.
  yarn: ["--ignore-engines", "--silent"],
};

const project = process.cwd();
const manager = findManager();
// For a member of a workspace, this is the workspace's root, which has the lock file and .npmrc.
const npmRoot = (mayBeInWorkspace() && outputOf("npm", "prefix")) || project;
if (manager === "npm") installWithNpm(npmRoot, () => []);
else if (mayInstall(project)) installWith(manager);
installWithNpm(import.meta.dirname, registryFlags);

/**
 * Returns the package manager of the nearest folder that names one or has a lock file.
 *
 * @returns {string}
 */
function findManager() {
  for (const folder of projectAndParents()) {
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
    if (has(".git")) break;
  }
  return "npm";
}

/** @returns {string[]} from the project to the root of the file system */
function projectAndParents() {
  /** @type {string[]} */
  const folders = [];
  for (let folder = project; folder !== folders.at(-1);) {
    folders.push(folder);
    folder = path.dirname(folder);
  }
  return folders;
}

/**
 * Starting npm takes longer than the rest of this file, so it is only asked about workspaces if there may be one.
 *
 * @returns {boolean}
 */
function mayBeInWorkspace() {
  return projectAndParents()
    .slice(1)
    .some((folder) => existsSync(path.join(folder, "package.json")));
}

/**
 * @param {string} folder
 * @returns {string | undefined}
 */
function declaredManager(folder) {
  const file = path.join(folder, "package.json");
  if (!canAccess(file, constants.R_OK)) return undefined;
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
  const inFolder = (/** @type {string} */ file) => path.join(folder, file);
  const modifiedAt = (/** @type {string} */ file) =>
    statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const installRecord = inFolder("node_modules/.package-lock.json");
  const lockFile = findLockFile("npm", [folder]);
  if (lockFile !== undefined) {
    installLocked(lockFile, (isStale) => {
      const isOutdated =
        isStale || modifiedAt(installRecord) < modifiedAt(lockFile);
      if (isOutdated && mayInstall(folder))
        run(folder, "npm", "ci", ...NPM_FLAGS, ...flags());
    });
    return;
  }
  const localPackages = () => findLocalPackages(installRecord);
  trackLocalPackages(folder, localPackages, (isStale) => {
    if (!isStale && existsSync(inFolder("node_modules"))) return;
    if (!mayInstall(folder)) return;
    console.error(
      `note: ${folder} has no lock file, so npm installs the newest allowed versions`,
    );
    // `npm install` keeps a copy that has the same version.
    for (const { installedAt } of localPackages())
      if (installedAt?.includes("node_modules/"))
        rmSync(inFolder(installedAt), { recursive: true, force: true });
    const args = ["--no-package-lock", ...NPM_FLAGS, ...flags()];
    run(folder, "npm", "install", ...args);
  });
}

/**
 * Fails if the folder is read-only and has no installed packages.
 *
 * @param {string} folder
 * @returns {boolean} false if the build must use the packages as they are
 */
function mayInstall(folder) {
  if (canAccess(folder, constants.W_OK)) return true;
  const installed = [folder, ...(folder === project ? projectAndParents() : [])]
    .flatMap((each) => [`${each}/node_modules`, `${each}/.pnp.cjs`])
    .find((file) => existsSync(file));
  if (installed === undefined)
    fail(
      1,
      `cannot install the dependencies, because ${folder} is read-only: install them before the build`,
    );
  console.error(
    `note: ${folder} is read-only, so the build uses the installed packages, which may be outdated`,
  );
  return false;
}

/**
 * @param {string} name a package manager
 * @param {string[]} folders
 * @returns {string | undefined} its lock file in the first folder that has one
 */
function findLockFile(name, folders) {
  const files = Object.entries(LOCK_FILES).filter(
    ([, owner]) => owner === name,
  );
  return folders
    .flatMap((folder) => files.map(([file]) => path.join(folder, file)))
    .find((file) => existsSync(file));
}

/**
 * @param {string | undefined} lockFile
 * @param {(isStale: boolean) => void} install `isStale` is true if a local package has changed
 * @returns {void}
 */
function installLocked(lockFile, install) {
  if (lockFile === undefined) return install(false);
  const root = path.dirname(lockFile);
  const packages = findLocalPackages(lockFile);
  const tarball = findChangedTarball(root, packages);
  if (tarball !== undefined)
    fail(
      1,
      `${tarball} does not match its checksum in ${lockFile}. To use the changed file, remove that dependency with ${manager}${manager === "yarn" ? ", run `yarn cache clean`," : ""} and add it again`,
    );
  trackLocalPackages(root, () => packages, install);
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
  } else if (name === "yarn" && !version.startsWith("1.")) {
    run(project, name, "install", "--immutable");
  } else {
    installLocked(findLockFile(name, projectAndParents()), (isStale) => {
      const flags = ["--frozen-lockfile", ...(MANAGER_FLAGS[name] ?? [])];
      if (isStale && name !== "pnpm") flags.push("--force");
      run(project, name, "install", ...flags);
    });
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
  // Without install-links, npm would succeed, and leave a broken link.
  const missing = cwd !== import.meta.dirname && findMissingDependency(project);
  if (missing)
    fail(
      1,
      `package.json depends on ${missing}, which is missing or empty. If it holds generated models, generate them first, for example with \`crossplane project build\`.`,
    );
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
