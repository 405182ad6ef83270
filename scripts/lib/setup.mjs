import { existsSync, mkdirSync, rmSync, symlinkSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";

import { checkNode } from "./node-version.mjs";
import { buildNative } from "./native.mjs";
import { installPackages } from "./packages.mjs";
import { SetupError } from "./setup-error.mjs";
import { buildTypeScript } from "./typescript.mjs";

/**
 * The environment in which the setup runs.
 *
 * @typedef {object} Machine
 * @property {string} root the clone
 * @property {Record<string, string | undefined>} env
 * @property {string} nodeVersion as in `process.versions.node`
 * @property {string} platform as in `process.platform`
 * @property {string} arch as in `process.arch`
 * @property {(line: string) => void} log
 */

/**
 * Installs the dependencies and builds the outputs that are out of date.
 *
 * @param {Machine} machine
 * @param {{ install: boolean }} options `install: false` leaves node_modules to the caller
 * @returns {Promise<void>} rejects with SetupError
 */
export async function setup(machine, options) {
  const tooOld = checkNode(machine.nodeVersion);
  if (tooOld !== null) {
    throw new SetupError(tooOld);
  }

  await installPackages(machine, options);
  await buildNative(machine);
  await buildTypeScript(machine);
  linkCommand(machine.root);
}

/**
 * @returns {Machine} the environment of this process
 */
export function thisMachine() {
  return {
    root: path.resolve(fileURLToPath(import.meta.url), "../../.."),
    env: process.env,
    nodeVersion: process.versions.node,
    platform: process.platform,
    arch: process.arch,
    log: (line) => {
      console.error(`setup: ${line}`);
    },
  };
}

/**
 * Prints the message of a SetupError, or the stack trace of any other error.
 *
 * @param {unknown} thrown
 */
export function reportFailure(thrown) {
  if (!(thrown instanceof SetupError)) {
    console.error(thrown);
    return;
  }
  for (const line of thrown.message.split("\n")) {
    console.error(`setup: ${line}`);
  }
}

/**
 * Links the CLI into build/bin, which users add to their PATH.
 *
 * @param {string} root
 */
function linkCommand(root) {
  const link = path.join(root, "build/bin/function-wasm");
  if (existsSync(link)) return;
  // Removes a dangling link.
  rmSync(link, { force: true });
  mkdirSync(path.dirname(link), { recursive: true });
  symlinkSync("../../dist/main.js", link);
}
