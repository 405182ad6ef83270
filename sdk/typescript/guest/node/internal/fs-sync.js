/** The synchronous functions of `fs` that read. The other two forms call them. */
import { Buffer } from "buffer/index.js";

import { denyMembers, refuse } from "../../unsupported.js";
import { join } from "../path.js";
import { contentOf, systemError, toPath } from "./data-files.js";
import { invalidValue } from "./errors.js";

/** @typedef {Record<string, any>} Options */

const ACCESS_MODES = { F_OK: 0, R_OK: 4, W_OK: 2, X_OK: 1 };
const { F_OK, R_OK } = ACCESS_MODES;
const UTF8 = /^utf-?8$/i;
const TYPES = [
  "File",
  "Directory",
  "BlockDevice",
  "CharacterDevice",
  "FIFO",
  "Socket",
  "SymbolicLink",
];
/** These depend on the container's image. */
const UNKNOWN_STATS = [
  "dev",
  "mode",
  "nlink",
  "uid",
  "gid",
  "rdev",
  "blksize",
  "ino",
  "blocks",
  ...["atime", "mtime", "ctime", "birthtime"].flatMap((name) => [
    name,
    `${name}Ms`,
  ]),
];

/** The other constants depend on the platform. */
export const constants = /* @__PURE__ */ new Proxy(ACCESS_MODES, {
  get: (modes, name) =>
    typeof name === "string" && /^[A-Z]/.test(name) && !(name in modes)
      ? refuse(`fs.constants.${name}`)
      : Reflect.get(modes, name),
});

/**
 * @param {unknown} file
 * @param {string | Options | null} [options]
 * @returns {string | Uint8Array}
 */
export function readFileSync(file, options) {
  const { encoding, flag = "r", signal } = toOptions(options);
  if (flag !== "r") refuse("fs.readFile with this flag");
  if (signal?.aborted) refuse("fs.readFile with an aborted signal");
  const content = contentOf(toPath(file), "open");
  if ("names" in content) throw systemError("EISDIR", "read");
  const isText = content.encoding === "utf8";
  if (isText && UTF8.test(encoding)) return content.text;
  // The engine's encoder is far faster than that of the `buffer` package.
  const bytes = isText
    ? Buffer.from(new TextEncoder().encode(content.text).buffer)
    : Buffer.from(content.text, "base64");
  return encoding ? bytes.toString(encoding) : bytes;
}

/**
 * @param {unknown} folder
 * @param {string | Options | null} [options]
 * @returns {unknown[]}
 */
export function readdirSync(folder, options) {
  const { encoding, recursive, withFileTypes } = toOptions(options);
  if (!UTF8.test(encoding ?? "utf8")) refuse("fs.readdir with this encoding");
  // The order of its result depends on the version of Node.js, and on the form of the call.
  if (recursive) refuse("fs.readdir with the option recursive");
  const parentPath = toPath(folder);
  const content = contentOf(parentPath, "scandir");
  if (!("names" in content))
    throw systemError("ENOTDIR", "scandir", parentPath);
  if (!withFileTypes) return [...content.names];
  return content.names.map((name) => {
    const entry = withType(
      contentOf(join(parentPath, name), "scandir"),
      "lstat",
    );
    return Object.assign(entry, { name, parentPath });
  });
}

/**
 * @param {unknown} file
 * @param {Options} [options]
 * @returns {object | undefined}
 */
export function statSync(file, { bigint, throwIfNoEntry } = {}) {
  if (bigint) refuse("fs.stat with the option bigint");
  const path = toPath(file);
  if (throwIfNoEntry === false && !existsSync(path)) return undefined;
  const content = contentOf(path, "stat");
  const stats = withType(content, "stat");
  denyMembers(stats, "fs.Stats", [...UNKNOWN_STATS, "size"], {
    enumerable: true,
  });
  if ("size" in content) Object.assign(stats, { size: content.size });
  return stats;
}

/**
 * @param {unknown} file
 * @param {number} [mode]
 * @returns {void}
 */
export function accessSync(file, mode = F_OK) {
  if (mode !== F_OK && mode !== R_OK) refuse("fs.access with this mode");
  contentOf(toPath(file), "access");
}

/**
 * @param {unknown} file
 * @returns {boolean}
 */
export function existsSync(file) {
  try {
    accessSync(file);
    return true;
  } catch {
    return false;
  }
}

/**
 * @param {string | Options | null | undefined} options
 * @returns {Options}
 */
function toOptions(options) {
  const result =
    typeof options === "string" ? { encoding: options } : (options ?? {});
  const { encoding } = result;
  if (encoding && encoding !== "buffer" && !Buffer.isEncoding(encoding))
    throw invalidValue("encoding", "a known encoding");
  return result;
}

/**
 * @param {import("./data-files.js").Content} content
 * @param {"stat" | "lstat"} syscall only `stat` follows a symbolic link
 * @returns {object} with `isFile` and the similar methods
 */
function withType(content, syscall) {
  const targetType = "names" in content ? "Directory" : "File";
  const type =
    content.isLink && syscall === "lstat" ? "SymbolicLink" : targetType;
  const methods = TYPES.map((each) => [`is${each}`, () => each === type]);
  return Object.create(Object.fromEntries(methods));
}
