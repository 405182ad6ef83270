/** Notes the packages and files that the bundle loads differently from Node.js. */
import { LIKE_NODE } from "../node-options.js";
import {
  isAdapterPackage,
  isOwnFile,
  noteAffected,
  packageOf,
  readCode,
  readText,
} from "../project.js";
import { buildInMemory } from "../resolve.js";

/** @import * as esbuild from "esbuild" */

/** The SDK and its Kubernetes models bring these, so a function's author cannot act on a note. */
const SDK_PACKAGES = new Set([
  "@bufbuild/protobuf",
  "@crossplane-org/function-sdk-typescript",
  "ajv-formats-draft2019",
  "nearley",
  "pino",
  "punycode",
  "ts-deepmerge",
]);
const BARE_IMPORT = /\bimport\s*["']([^"']+)["']/g;
/** It does not match the empty text of an unreadable file. */
const SLOPPY = /^(?!.*["']use strict["'])./s;
const ANNOTATION = /[@#]__(?:PURE|NO_SIDE_EFFECTS)__/;

/**
 * @param {esbuild.Metafile} metafile
 * @param {esbuild.BuildOptions} options those of the bundle
 * @returns {Promise<void>}
 */
export async function notePackageDifferences(metafile, options) {
  const included = filesWithCode(metafile);
  const files = [...included];
  note(
    "CommonJS code runs in strict mode in a module, unlike in Node.js",
    files.filter(
      (file) =>
        metafile.inputs[file]?.format === "cjs" &&
        /\.c?js$/.test(file) &&
        SLOPPY.test(readText(file)),
    ),
  );
  note(
    'NODE_ENV is always "production" in a module, also for packages',
    files.filter(
      (file) => !isOwnFile(file) && readCode(file).includes("env.NODE_ENV"),
    ),
  );
  note(
    "the build removes unused calls that are marked __PURE__ or __NO_SIDE_EFFECTS__",
    files.filter(isOwnFile).filter((file) => {
      const text = readText(file);
      return ANNOTATION.test(text) && !text.includes("@generated");
    }),
  );

  const native = await bundleForNode(options);
  if (native === undefined) return;
  // The file that differs may be empty, or only export others.
  const packages = new Set(files.map(packageOf));
  /** @param {string} file */
  const isUsed = (file) => packages.has(packageOf(file));
  note(
    'the module has other files than Node.js loads, because of "browser", "module" or export conditions in package.json',
    Object.keys(metafile.inputs).filter(
      (file) => !(file in native.inputs) && isUsed(file),
    ),
  );
  const forEffects = importedForEffects(metafile);
  note(
    'the build omits files that Node.js runs, because of "sideEffects" in package.json',
    [...filesWithCode(native)].filter(
      (file) =>
        file in metafile.inputs &&
        !included.has(file) &&
        (isOwnFile(file) || forEffects.has(file)),
    ),
  );
}

/**
 * @param {esbuild.BuildOptions} options
 * @returns {Promise<esbuild.Metafile | undefined>} undefined if it fails
 */
async function bundleForNode(options) {
  try {
    const { metafile } = await buildInMemory({
      ...options,
      ...LIKE_NODE,
      loader: { ".node": "empty" },
      sourcemap: false,
    });
    return metafile;
  } catch (error) {
    // A package's Node.js version may import what is not installed.
    const location = Object(error).errors?.[0]?.location?.file ?? "";
    note("the module may have other files than Node.js loads", [location]);
    return undefined;
  }
}

/**
 * @param {esbuild.Metafile} metafile
 * @returns {Set<string>}
 */
function filesWithCode({ outputs }) {
  const files = Object.values(outputs)
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0);
  return new Set(files.map(([file]) => file));
}

/**
 * @param {esbuild.Metafile} metafile
 * @returns {Set<string>} the files in statements such as `import "./register.js"`
 */
function importedForEffects({ inputs }) {
  const files = Object.entries(inputs).flatMap(([importer, { imports }]) =>
    [...readCode(importer).matchAll(BARE_IMPORT)].flatMap(([, name]) =>
      imports.filter(({ original }) => original === name),
    ),
  );
  return new Set(files.map((file) => file.path));
}

/**
 * @param {string} difference
 * @param {string[]} files
 * @returns {void}
 */
function note(difference, files) {
  const names = files
    .filter((file) => !isAdapterPackage(file))
    .flatMap((file) => packageOf(file) ?? (isOwnFile(file) ? file : []))
    .filter((name) => !SDK_PACKAGES.has(name));
  noteAffected(difference, names);
}
