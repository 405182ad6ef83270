import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import path from "node:path";

import { thirdPartyLicences } from "../third-party-licences.mjs";
import { filesBelow, NATIVE_FILES, ownFiles } from "../xpkg/app-files.mjs";
import { layerOf } from "../xpkg/image.mjs";
import { XpkgError } from "../xpkg/xpkg-error.mjs";
import { compareVersions, nativeSystem } from "./native-system.mjs";
import {
  PYTHON_EXTENSIONS,
  pythonExtensionFiles,
} from "./python-extensions.mjs";

/** @import { TarEntry } from "../xpkg/tar-writer.mjs" */
/** @import { NativeSystem } from "./native-system.mjs" */

/** The top-level directory of an npm tarball. */
const DIR = "package";

/** Files that the bundle reads from its dependencies at run time. */
const READ_FROM_PACKAGES = [
  "@cedar-policy/cedar-wasm/package.json",
  "@cedar-policy/cedar-wasm/esm/package.json",
  "@cedar-policy/cedar-wasm/esm/cedar_wasm.js",
  "@cedar-policy/cedar-wasm/esm/cedar_wasm_bg.js",
  "@cedar-policy/cedar-wasm/esm/cedar_wasm_bg.wasm",
  "@grpc/reflection/package.json",
  "@grpc/reflection/build/proto/grpc",
  "grpc-health-check/package.json",
  "grpc-health-check/proto",
];

/** The fields of package.json that the published package keeps. The others are for development. */
const KEPT_FIELDS = new Set([
  "name",
  "version",
  "description",
  "license",
  "private",
  "type",
  "engines",
  "bin",
]);

/**
 * Builds a self-contained npm package, which installs without a registry and only on this platform.
 * The result is reproducible with one version of Node.
 *
 * @param {string} root the clone, after `npm run build`
 * @param {string} extensions the folder with the Python template's native extensions
 * @returns {{ file: string, bytes: Buffer, system: NativeSystem }} `file` is its name
 * @throws {XpkgError} when it was not built, or not for Linux with glibc or macOS
 */
export function npmPackage(root, extensions) {
  const manifest = /** @type {Record<string, unknown>} */ (
    JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"))
  );
  const own = ownFiles(root, DIR);
  const system = systemOf(root);
  const { os, cpu } = system;
  const packed = {
    ...Object.fromEntries(
      Object.entries(manifest).filter(([name]) => KEPT_FIELDS.has(name)),
    ),
    os: [os],
    cpu: [cpu],
    ...(os === "linux" ? { libc: ["glibc"] } : {}),
  };
  const layer = layerOf([
    ...own.filter(
      (entry) =>
        entry.path !== `${DIR}/package.json` &&
        // Source maps are omitted, because debugging happens in a clone.
        !entry.path.endsWith(".js.map"),
    ),
    ...READ_FROM_PACKAGES.flatMap((name) =>
      // Not in the top-level node_modules, where npm would expect complete packages.
      filesBelow(
        path.join(root, "node_modules", name),
        `${DIR}/dist/node_modules/${name}`,
      ),
    ),
    ...pythonExtensionFiles(
      path.join(root, "dist/init/python"),
      extensions,
    ).map((file) => ({
      path: `${DIR}/dist/${PYTHON_EXTENSIONS}/${file}`,
      mode: 0o644,
      bytes: readFileSync(path.join(extensions, file)),
    })),
    textFile("package.json", `${JSON.stringify(packed, null, 2)}\n`),
    textFile("THIRD-PARTY-LICENSES", thirdPartyLicences(root)),
  ]);
  return {
    file: `${String(manifest["name"])}-${String(manifest["version"])}-${os}-${cpu}.tgz`,
    bytes: layer.gzip,
    system,
  };
}

/**
 * @param {string} root
 * @returns {NativeSystem} the oldest system on which all native binaries run
 */
function systemOf(root) {
  const systems = NATIVE_FILES.map((name) =>
    nativeSystem(readFileSync(path.join(root, name)), name),
  );
  const [first, ...others] = systems.sort((a, b) =>
    compareVersions(b.oldest.version, a.oldest.version),
  );
  if (
    first === undefined ||
    others.some(({ os, cpu }) => os !== first.os || cpu !== first.cpu)
  ) {
    throw new XpkgError(
      `${NATIVE_FILES.join(" and ")} are for different systems: run npm run build`,
    );
  }
  return first;
}

/**
 * @param {string} name
 * @param {string} text
 * @returns {TarEntry}
 */
function textFile(name, text) {
  return { path: `${DIR}/${name}`, mode: 0o644, bytes: Buffer.from(text) };
}
