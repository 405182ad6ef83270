import { XpkgError } from "./xpkg-error.mjs";

const MACHINE_OFFSET = 18;
const ARCHITECTURES = new Map([
  [0x3e, "amd64"],
  [0xb7, "arm64"],
]);

/**
 * Returns the architecture of an ELF binary, by its OCI name.
 *
 * @param {Buffer} bytes
 * @param {string} name used in error messages
 * @returns {string}
 * @throws {XpkgError} unless the binary is for Linux on amd64 or arm64
 */
export function architectureOf(bytes, name) {
  const isElf = bytes.length > 20 && bytes.readUInt32BE(0) === 0x7f454c46;
  const architecture = isElf
    ? ARCHITECTURES.get(bytes.readUInt16LE(MACHINE_OFFSET))
    : undefined;
  if (architecture === undefined) {
    throw new XpkgError(
      `${name} is not built for Linux on amd64 or arm64: build the image there`,
    );
  }
  return architecture;
}
