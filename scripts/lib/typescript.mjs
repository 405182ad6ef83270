import {
  chmodSync,
  existsSync,
  mkdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";

import { sourceCommit } from "./commit.mjs";
import { hashFiles, readText, sha256 } from "./content.mjs";
import { initFiles } from "./init-files.mjs";
import { run } from "./run.mjs";

/** Runs as a child process, because its dependencies may not be installed when this file loads. */
const BUNDLER = "scripts/bundle.mjs";
const COPIER = "scripts/lib/init-files.mjs";

/**
 * Rebuilds dist/ if the commit, sources, dependencies, templates or build scripts have changed.
 *
 * @param {import("./setup.mjs").Machine} machine
 * @returns {Promise<void>} rejects with SetupError
 */
export async function buildTypeScript(machine) {
  const stampFile = path.join(machine.root, "build/typescript.stamp");
  const program = path.join(machine.root, "dist/main.js");
  const stamp = sourceStamp(machine);
  if (readText(stampFile) === stamp && existsSync(program)) {
    return;
  }

  machine.log("bundling src/ to dist/");
  // dist/ may be in use, so build in a sibling directory, where the relative paths in source maps are
  // the same.
  const made = path.join(machine.root, "dist.new");
  remove(made);
  const command = [process.execPath, BUNDLER, made];
  await run(machine, command, { what: BUNDLER });
  chmodSync(path.join(made, "main.js"), 0o755);
  replaceDir(path.join(machine.root, "dist"), made);

  mkdirSync(path.dirname(stampFile), { recursive: true });
  writeFileSync(stampFile, stamp);
}

/**
 * Replaces the whole directory, so that no obsolete file remains.
 *
 * @param {string} dir may be missing
 * @param {string} by
 */
function replaceDir(dir, by) {
  const old = `${dir}.old`;
  remove(old);
  if (existsSync(dir)) renameSync(dir, old);
  renameSync(by, dir);
  remove(old);
}

/** @param {string} dir */
function remove(dir) {
  rmSync(dir, { recursive: true, force: true });
}

/**
 * @param {import("./setup.mjs").Machine} machine
 * @returns {string}
 */
function sourceStamp({ root, env }) {
  const settings = ["tsconfig.json", "package-lock.json", BUNDLER, COPIER];
  return sha256(
    JSON.stringify([
      sourceCommit(root, env),
      hashFiles(path.join(root, "src")),
      [...initFiles(root)],
      settings.map((file) => readText(path.join(root, file))),
    ]),
  );
}
