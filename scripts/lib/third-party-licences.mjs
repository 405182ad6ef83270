import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import path from "node:path";

import { XpkgError } from "./xpkg/xpkg-error.mjs";

/** @typedef {{ title: string, dir: string }} Dependency */

/**
 * The licence texts of the npm packages and Rust crates that a release contains.
 *
 * @param {string} root the clone, after `npm run build`
 * @returns {string}
 * @throws {XpkgError} when cargo fails
 */
export function thirdPartyLicences(root) {
  return [...npmPackages(root), ...crates(root)]
    .map(({ title, dir }) => [title, ...licenceTexts(dir)].join("\n\n"))
    .join(`\n\n${"-".repeat(80)}\n\n`);
}

/**
 * @param {string} root
 * @returns {Dependency[]}
 */
function npmPackages(root) {
  /** @typedef {{ version?: string, license?: string, dev?: boolean }} Locked */
  const lock = /** @type {{ packages: Record<string, Locked> }} */ (
    JSON.parse(readFileSync(path.join(root, "package-lock.json"), "utf8"))
  );
  return Object.entries(lock.packages)
    .filter(([dir, { dev }]) => dir !== "" && dev !== true)
    .map(([dir, { version, license }]) => ({
      title: `${dir.replace(/^.*node_modules\//u, "")} ${String(version)}: ${String(license)}`,
      dir: path.join(root, dir),
    }));
}

/**
 * Uses `cargo tree`, which unlike `cargo metadata` needs only the crates that the build downloaded.
 *
 * @param {string} root
 * @returns {Dependency[]}
 */
function crates(root) {
  const manifest = path.join(root, "native/Cargo.toml");
  if (!existsSync(manifest)) return [];
  const { error, status, stdout, stderr } = spawnSync(
    "cargo",
    [
      "tree",
      "--locked",
      "--workspace",
      "--manifest-path",
      manifest,
      "--edges=normal,no-proc-macro",
      "--prefix=none",
      "--format={p}|{l}|",
    ],
    { encoding: "utf8" },
  );
  if (status !== 0)
    throw new XpkgError(`cargo tree failed: ${error?.message ?? stderr}`);
  const cargoHome = process.env["CARGO_HOME"] ?? path.join(homedir(), ".cargo");
  const sources = path.join(cargoHome, "registry/src");
  const registries = readdirSync(sources);
  // The workspace's own crates have a path after the version, and do not match.
  const lines = new Set(stdout.match(/^\S+ v[^\s|]+\|[^|]*/gmu));
  return [...lines].sort().map((line) => {
    const [crate = "", licence = ""] = line.split("|");
    const dir = registries
      .map((registry) => path.join(sources, registry, crate.replace(" v", "-")))
      .find((candidate) => existsSync(candidate));
    if (dir === undefined)
      throw new XpkgError(`the source of ${crate} is not in ${sources}`);
    return { title: `${crate.replace(" v", " ")} (Rust): ${licence}`, dir };
  });
}

/**
 * @param {string} dir
 * @returns {string[]}
 */
function licenceTexts(dir) {
  return (existsSync(dir) ? readdirSync(dir, { withFileTypes: true }) : [])
    .filter((entry) => entry.isFile())
    .filter(({ name }) =>
      /^(?:licen[cs]e|notice|copying|copyright)/iu.test(name),
    )
    .map(({ name }) => readFileSync(path.join(dir, name), "utf8").trim());
}
