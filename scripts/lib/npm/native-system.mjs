import { architectureOf } from "../xpkg/elf.mjs";
import { XpkgError } from "../xpkg/xpkg-error.mjs";

/**
 * The platform that a native binary requires.
 *
 * @typedef {object} NativeSystem
 * @property {string} os a value of `os` in package.json
 * @property {string} cpu a value of `cpu` in package.json
 * @property {{ name: string, version: string }} oldest as in `glibc 2.28`
 */

const MACH_O_64 = 0xfeedfacf;
const MACH_O_CPUS = new Map([
  [0x01000007, "x64"],
  [0x0100000c, "arm64"],
]);
const MACH_O_HEADER_BYTES = 32;
/** `LC_BUILD_VERSION` of Apple's `mach-o/loader.h`. */
const BUILD_VERSION = 0x32;

/**
 * @param {Buffer} bytes
 * @param {string} name used in error messages
 * @returns {NativeSystem}
 * @throws {XpkgError} unless the binary is for macOS, or for Linux with glibc
 */
export function nativeSystem(bytes, name) {
  const isMachO = bytes.length > 8 && bytes.readUInt32LE(0) === MACH_O_64;
  const macCpu = isMachO && MACH_O_CPUS.get(bytes.readUInt32LE(4));
  if (macCpu) {
    const oldest = { name: "macOS", version: oldestMacOs(bytes, name) };
    return { os: "darwin", cpu: macCpu, oldest };
  }
  const cpu = architectureOf(bytes, name) === "amd64" ? "x64" : "arm64";
  const oldest = { name: "glibc", version: newestGlibc(bytes, name) };
  return { os: "linux", cpu, oldest };
}

/**
 * @param {string} a as in `2.4`
 * @param {string} b
 * @returns {number} below 0 when `a` is older
 */
export function compareVersions(a, b) {
  return a.localeCompare(b, "en", { numeric: true });
}

/**
 * Returns the newest glibc symbol version in the binary's string table.
 *
 * @param {Buffer} bytes
 * @param {string} name
 * @returns {string}
 */
function newestGlibc(bytes, name) {
  const found = bytes.toString("latin1").matchAll(/\0GLIBC_([\d.]+)(?=\0)/g);
  const versions = [...found].map(([, version = ""]) => version);
  const newest = versions.sort(compareVersions).at(-1);
  if (newest === undefined) {
    throw new XpkgError(
      `${name} is not linked with glibc: build it on a system that has it`,
    );
  }
  return newest;
}

/**
 * @param {Buffer} bytes
 * @param {string} name
 * @returns {string}
 */
function oldestMacOs(bytes, name) {
  let at = MACH_O_HEADER_BYTES;
  for (let left = bytes.readUInt32LE(16); left > 0; left--) {
    if (bytes.readUInt32LE(at) === BUILD_VERSION) {
      // The major version has two bytes, and the minor and patch versions have one each.
      const version = bytes.readUInt32LE(at + 12);
      return `${String(version >>> 16)}.${String((version >>> 8) & 0xff)}`;
    }
    at += bytes.readUInt32LE(at + 4);
  }
  throw new XpkgError(`${name} does not say which macOS it needs`);
}
