/** Prepares the directory of each module. Two modules cannot share one, because each has a wasmfn.yaml. */
import { constants, existsSync } from "node:fs";
import { access, mkdir, readdir, realpath, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";

import { errnoOf, errorText } from "../../../common/errors.js";
import type { Print } from "../../common/exit-code.js";
import { FileError } from "../../files/error.js";
import { languagesIn } from "../init/convert.js";
import { MANIFEST_NAME, shownPath } from "../shared/project-files.js";
import { withLock } from "./lock.js";

export interface OutputDir {
  /** Gets the module and its manifest. */
  readonly path: string;
  /** Gets all other files, which could otherwise replace the user's. */
  readonly privateDir: string;
}

/**
 * Runs `work` while no other build writes to the output directory of the function in `folder`.
 * @throws FileError
 */
export type WithOutputDir = (
  folder: string,
  name: string,
  work: (out: OutputDir) => Promise<string>,
) => Promise<string>;

/** With a module's name, this is the private directory. It also shows that a build wrote the manifest. */
const PRIVATE_PREFIX = ".wasmfn-build-";

const WRITE_ERRORS: Readonly<Record<string, string>> = {
  EROFS: "the file system is read-only",
  EACCES: "the directory is read-only for this user",
};

/** Uses each function's `out/`. */
export function defaultOutputDirs(print: Print): WithOutputDir {
  return async (folder, _name, work) => {
    const path = join(folder, "out");
    await makeIgnoredDir(path);
    return await withLock(path, print, () => work({ path, privateDir: path }));
  };
}

/** Uses the value of `--output-dir`, or for several functions a subdirectory each. */
export function outputDirsIn(
  root: string,
  hasSeveral: boolean,
  print: Print,
): WithOutputDir {
  const foldersByPath = new Map<string, string>();
  return async (folder, name, work) => {
    if (hasSeveral && [".", ".."].includes(name))
      throw refusal(`"${name}" is not a valid name for a module's directory`);
    const wanted = resolve(root, hasSeveral ? name : "");
    await makeWritableDir(wanted);
    const path = await realpath(wanted);
    const previous = foldersByPath.get(path) ?? folder;
    if (previous !== folder)
      throw refusal(
        `the module of ${shownPath(previous)} is also named ${name}: set another name in ${MANIFEST_NAME}`,
      );
    foldersByPath.set(path, folder);
    if (path === join(folder, "out"))
      return await defaultOutputDirs(print)(folder, name, work);

    return await withLock(path, print, async () => {
      await refuseOtherUse(path, folder, name);
      const privateDir = join(path, PRIVATE_PREFIX + name);
      await makeIgnoredDir(privateDir);
      return await work({ path, privateDir });
    });
  };
}

/** The module's manifest must not replace another one, or become a function's source. */
async function refuseOtherUse(
  path: string,
  folder: string,
  name: string,
): Promise<void> {
  const shown = shownPath(path);
  if (path === folder || (await languagesIn(path)).length > 0)
    throw refusal(`${shown} is a source directory: choose another directory`);
  const entries = await readdir(path);
  const owner = entries
    .find((entry) => entry.startsWith(PRIVATE_PREFIX))
    ?.slice(PRIVATE_PREFIX.length);
  if (owner !== undefined && owner !== name)
    throw refusal(
      `${shown} belongs to the module ${shownPath(owner)}, and each module needs its own ${MANIFEST_NAME}: choose another directory, or delete ${shownPath(PRIVATE_PREFIX + owner)} and ${MANIFEST_NAME} there`,
    );
  if (owner === undefined && entries.includes(MANIFEST_NAME))
    throw refusal(
      `the build would overwrite ${shown}/${MANIFEST_NAME}: choose another directory`,
    );
}

function refusal(problem: string): FileError {
  return new FileError("file-invalid", `--output-dir: ${problem}`);
}

/** Git ignores the directory only if it is new. */
async function makeIgnoredDir(path: string): Promise<void> {
  if (await makeWritableDir(path))
    await writeFile(join(path, ".gitignore"), "*\n");
}

/** Returns whether the directory is new. */
async function makeWritableDir(path: string): Promise<boolean> {
  try {
    // A recursive mkdir reports ENOENT on a read-only file system.
    let existing = path;
    while (!existsSync(existing)) existing = dirname(existing);
    await access(existing, constants.W_OK);
    return (await mkdir(path, { recursive: true })) !== undefined;
  } catch (cause) {
    const reason = WRITE_ERRORS[errnoOf(cause)] ?? shownPath(errorText(cause));
    throw new FileError(
      "file-unreadable",
      `cannot write to ${shownPath(path)}: ${reason}; name a writable directory with --output-dir`,
      { cause },
    );
  }
}
