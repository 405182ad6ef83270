/**
 * Looks up the data files that the build has included. A module knows that a file is missing only inside an included
 * folder. Any other path may exist in a container, so using it is a denial.
 */
import { Buffer } from "buffer/index.js";

import { deny } from "../../denials.js";
import { callersOf, dataFiles, isOwn } from "../../origin.js";
import { dirname, normalize } from "../path.js";
import { fileURLToPath } from "../url.js";
import { invalidType } from "./errors.js";

/** @typedef {{ encoding: "utf8" | "base64", text: string, size: number }} FileContent */
/** @typedef {(FileContent | { names: string[] }) & { isLink: boolean }} Content */

const MAX_PATH_LENGTH = 200;
/** Libraries look for optional settings there. */
const HOME = "/home/nonroot/";
const SYSTEM_ERRORS = {
  EISDIR: { errno: -21, text: "illegal operation on a directory" },
  ENOENT: { errno: -2, text: "no such file or directory" },
  ENOTDIR: { errno: -20, text: "not a directory" },
};

const contents = new Map(dataFiles);

/**
 * @param {unknown} file
 * @returns {string}
 */
export function toPath(file) {
  if (typeof file === "string") return file;
  if (file instanceof URL) return fileURLToPath(file);
  if (file instanceof Uint8Array) return Buffer.from(file).toString();
  if (typeof file === "number")
    deny("files", "a module has no file descriptors: pass a path");
  throw invalidType("path", "a string, Buffer or URL");
}

/**
 * @param {string} file
 * @param {string} syscall for the error
 * @returns {Content}
 */
export function contentOf(file, syscall) {
  // Node.js enters a folder before `..` leaves it.
  for (const { index } of file.matchAll(/(?<=\/)\.\.(?:\/|$)/g)) {
    const folder = find(file.slice(0, index));
    if (typeof folder === "string") throw systemError(folder, syscall, file);
  }
  const found = find(file);
  if (typeof found === "object") return found;
  if (found === undefined) denyAccess(normalize(file));
  throw systemError(found ?? "ENOENT", syscall, file);
}

/**
 * @param {string} file
 * @returns {Content | "ENOENT" | "ENOTDIR" | undefined} undefined if the module cannot know
 */
function find(file) {
  const normalized = normalize(file);
  let known = normalized.replace(/(?<=.)\/$/, "");
  const content = contents.get(known);
  if (content !== undefined && ("names" in content || known === normalized))
    return content;

  while (!contents.has(known) && known !== dirname(known))
    known = dirname(known);
  const parent = contents.get(known);
  if (parent === undefined) return undefined;
  return "names" in parent ? "ENOENT" : "ENOTDIR";
}

/**
 * @param {keyof typeof SYSTEM_ERRORS} code
 * @param {string} syscall
 * @param {string} [path]
 * @returns {Error}
 */
export function systemError(code, syscall, path) {
  const { errno, text } = SYSTEM_ERRORS[code];
  const error = new Error(`${code}: ${text}, ${syscall}`);
  Object.assign(error, { errno, code, syscall });
  if (path === undefined) return error;
  return Object.assign(error, { message: `${error.message} '${path}'`, path });
}

/**
 * @param {string} file
 * @returns {void}
 */
function denyAccess(file) {
  if (file.startsWith(HOME) && !isOwn(callersOf(new Error())[0])) return;
  deny(
    "files",
    `a module has no file ${JSON.stringify(file.slice(0, MAX_PATH_LENGTH))}: name it literally, relative to import.meta or __dirname, or list it in module.mjs (see "Data files" in docs/typescript.md)`,
  );
}
