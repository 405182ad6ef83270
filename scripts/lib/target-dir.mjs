import {
  existsSync,
  mkdirSync,
  openSync,
  closeSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import os from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { hashFiles } from "./content.mjs";

const LOCK_BEAT_MS = 2_000;
const LOCK_STALE_MS = 20_000;

/**
 * Where cargo builds: outside the clone, so that the next clone does not compile wasmtime again.
 *
 * @param {import("./setup.mjs").Machine} machine
 * @returns {string} `CARGO_TARGET_DIR`, else below `XDG_CACHE_HOME`, else below `~/.cache`
 */
export function cargoTargetDir(machine) {
  const { CARGO_TARGET_DIR, XDG_CACHE_HOME, HOME } = machine.env;
  if (CARGO_TARGET_DIR) {
    return path.resolve(machine.root, CARGO_TARGET_DIR);
  }
  // The XDG specification says to ignore a relative path.
  const cache =
    XDG_CACHE_HOME && path.isAbsolute(XDG_CACHE_HOME)
      ? XDG_CACHE_HOME
      : path.join(HOME ?? os.homedir(), ".cache");
  return path.join(cache, "function-wasm/cargo");
}

/**
 * The environment for every cargo command of this project.
 *
 * @param {import("./setup.mjs").Machine} machine
 * @returns {Record<string, string | undefined>}
 */
export function cargoEnv(machine) {
  return {
    ...machine.env,
    CARGO_TARGET_DIR: cargoTargetDir(machine),
    // A target triple moves the output and compiles everything a second time.
    CARGO_BUILD_TARGET: undefined,
    // macOS 27 may refuse to load a library that Rust stripped: rust-lang/rust#157750.
    ...(machine.platform === "darwin" && {
      CARGO_PROFILE_RELEASE_STRIP: "none",
    }),
  };
}

/**
 * Runs `work` with a lock on the shared target directory, and makes cargo detect the files that
 * differ between clones.
 *
 * @template T
 * @param {import("./setup.mjs").Machine} machine
 * @param {() => Promise<T>} work runs cargo
 * @returns {Promise<T>}
 */
export async function withTargetDir(machine, work) {
  const dir = path.join(cargoTargetDir(machine), "function-wasm");
  mkdirSync(dir, { recursive: true });
  const unlock = await lock(machine, path.join(dir, "lock"));
  const noteFile = path.join(dir, "sources.json");
  try {
    const sources = dateSources(machine, noteFile);
    // If a file is edited or this process dies while cargo runs, its artifacts have unknown sources.
    rmSync(noteFile, { force: true });
    return await work().finally(() => {
      const unedited = Object.entries(sources).filter(
        ([file, { changedAtMs }]) =>
          modifiedAtMs(machine, file) === changedAtMs,
      );
      writeFileSync(noteFile, JSON.stringify(Object.fromEntries(unedited)));
    });
  } finally {
    unlock();
  }
}

/** @typedef {Record<string, { hash: string, changedAtMs: number }>} Sources by path in native/ */

/**
 * Cargo detects changes by modification time, and does not distinguish clones. It would give an old
 * clone another clone's libraries, and recompile the unchanged sources of a new clone. So each file
 * gets the time at which its content last changed, as seen from the target directory.
 *
 * @param {import("./setup.mjs").Machine} machine
 * @param {string} noteFile has the previous result
 * @returns {Sources}
 */
function dateSources(machine, noteFile) {
  const nativeDir = path.join(machine.root, "native");
  const before = readNote(noteFile);
  // A cargo run outside these scripts is not recorded, so an earlier time could hide a change.
  const mayRunBareCargo =
    Boolean(machine.env["CARGO_TARGET_DIR"]) ||
    existsSync(path.join(nativeDir, "target"));
  /** @type {Sources} */
  const sources = {};
  for (const [file, hash] of Object.entries(hashFiles(nativeDir))) {
    const known = before[file];
    let changedAtMs = known?.hash === hash ? known.changedAtMs : Date.now();
    if (mayRunBareCargo)
      changedAtMs = Math.max(changedAtMs, modifiedAtMs(machine, file));
    const time = new Date(changedAtMs);
    utimesSync(path.join(nativeDir, file), time, time);
    sources[file] = { hash, changedAtMs };
  }
  return sources;
}

/**
 * @param {import("./setup.mjs").Machine} machine
 * @param {string} file in native/
 * @returns {number} 0 when it does not exist
 */
function modifiedAtMs(machine, file) {
  return Math.round(touchedAtMs(path.join(machine.root, "native", file)) ?? 0);
}

/**
 * @param {string} file
 * @returns {Sources} empty when it is missing or truncated
 */
function readNote(file) {
  try {
    return /** @type {Sources} */ (JSON.parse(readFileSync(file, "utf8")));
  } catch {
    return {};
  }
}

/**
 * Acquires a lock file, and touches it as a heartbeat. A waiter takes over a lock whose heartbeat has
 * stopped. It watches for changes instead of comparing clocks, which would be wrong after a suspend
 * or across containers.
 *
 * @param {import("./setup.mjs").Machine} machine
 * @param {string} file
 * @returns {Promise<() => void>} a function that releases the lock
 */
async function lock(machine, file) {
  let seen = touchedAtMs(file);
  let seenSinceMs = performance.now();
  if (seen !== null) {
    machine.log(`waiting for another build to finish (${file})`);
  }
  while (!tryCreate(file)) {
    const now = touchedAtMs(file);
    if (now !== seen) {
      seen = now;
      seenSinceMs = performance.now();
    }
    if (performance.now() - seenSinceMs > LOCK_STALE_MS) {
      rmSync(file, { force: true });
      continue;
    }
    await sleep(250);
  }

  const beat = setInterval(() => {
    if (touchedAtMs(file) !== null) {
      utimesSync(file, new Date(), new Date());
    }
  }, LOCK_BEAT_MS);
  const unlock = () => {
    clearInterval(beat);
    process.off("SIGINT", die).off("SIGTERM", die);
    rmSync(file, { force: true });
  };
  const die = () => {
    unlock();
    process.exit(130);
  };
  process.once("SIGINT", die).once("SIGTERM", die);
  return unlock;
}

/**
 * @param {string} file
 * @returns {boolean} false when it exists
 */
function tryCreate(file) {
  try {
    closeSync(openSync(file, "wx"));
    return true;
  } catch (thrown) {
    if (/** @type {NodeJS.ErrnoException} */ (thrown).code === "EEXIST") {
      return false;
    }
    throw thrown;
  }
}

/**
 * @param {string} file
 * @returns {number | null} null when it does not exist
 */
function touchedAtMs(file) {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? null;
}
