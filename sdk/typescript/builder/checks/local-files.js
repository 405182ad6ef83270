/** Keeps the developer's local settings, such as `.env`, out of the module. They could enter it as an import or a data file. */
import { spawnSync } from "node:child_process";
import { existsSync, lstatSync, realpathSync } from "node:fs";
import path from "node:path";

import ignore from "ignore";

import {
  filesIn,
  isOwnFile,
  packageOf,
  readText,
  shortPath,
} from "../project.js";

/**
 * @typedef {object} Use
 * @property {string} file
 * @property {string} importer
 * @property {string} generated if the file is in a generated folder, a rule that also ignores this path exempts it
 * @property {string} use starts the error
 * @property {string} remedy
 */

const CODE = /\.[cm]?[jt]sx?$/;
const HIDDEN = /(?:^|\/)\.(?!\.\/)/;
/** These are hidden, but hold no settings. */
const FOLDER_METADATA = /^\.(?:(?:git)?keep|gitattributes|\w+ignore)$/;
/** Names of source files that hold settings. */
const SETTINGS =
  /^\.|(?:^|[._-])(?:local|env|secrets?|credentials|config|settings)[._-]/;
const SETTINGS_FOLDER = /(?:^|\/)\.?(?:local|private|secrets|credentials)\//;
/** A build step may have copied such a file into a generated folder. */
const SECRETS = /(?:^|\/)(?:secrets|credentials)\.\w+$|\.(?:env|key|pem)$/;
/** Projects ignore these folders because tools write them. */
const GENERATED =
  /(?:^|\/)[._]*(?:gen|generated|schemas|dist|build|lib|up|yarn)_*\//;
/** Projects ignore such files because tools write them. */
const GENERATED_FILE =
  /[/._-](?:gen|generated|pb|min|schema|swagger|openapi|lock|tar|d)\.[^/]*$|charts\/.+\/templates\//;
/** A rule for any other extension is about a tool's output. */
const SECRET_EXTENSION =
  /\.(?:env|key|pem|p12|pfx|tfvars|tfstate|local|private|secrets?|dev|prod|override)(?=\.|$)/;

/** @type {Map<string, string[]>} */
const filesByRoot = new Map();
/** @type {Map<string, import("ignore").Ignore>} */
const rulesByFile = new Map();

/**
 * esbuild has resolved symbolic links.
 *
 * @param {import("esbuild").Metafile} metafile
 * @returns {void}
 * @throws {Error} with a line for each local settings file in the bundle
 */
export function refuseLocalImports(metafile) {
  refuseLocalFiles(
    ownImports(metafile).map(({ importer, file }) => ({
      file,
      // All of out/ is generated.
      importer: file.startsWith("out/") ? "out/index.js" : importer,
      generated: path.join(path.dirname(file), `index${path.extname(file)}`),
      use: `${importer} imports ${file}`,
      remedy: "Remove the import",
    })),
  );
}

/**
 * @param {{ source: string, file: string }[]} dataFiles
 * @returns {void}
 * @throws {Error} with a line for each local settings file among them
 */
export function refuseLocalDataFiles(dataFiles) {
  const uses = dataFiles.flatMap(({ source, file: link }) =>
    [...new Set([link, path.relative("", realpathSync(link))])]
      .filter((file) => packageOf(file) === undefined || isOwnFile(file))
      .filter((file) => !FOLDER_METADATA.test(path.basename(file)))
      .map((file) => ({
        file,
        // The source may be generated, and so be ignored itself.
        importer: "package.json",
        generated: `${generatedFolder(file)}index`,
        use: `${source} would include ${file}`,
        remedy: "Move the file away",
      })),
  );
  refuseLocalFiles(uses);
}

/**
 * @param {Use[]} uses
 * @returns {void}
 */
function refuseLocalFiles(uses) {
  const problems = new Set();
  const notes = new Set();
  for (const { file, importer, generated, use, remedy } of uses) {
    const reason =
      whyLocal(file, importer, generated) ?? whyLocalCopy(file, importer);
    if (
      reason === undefined &&
      SECRETS.test(file) &&
      !CODE.test(file) &&
      isIgnored(file)
    )
      notes.add(`the module includes ${file}, which is ignored by Git`);
    if (reason === undefined || isTracked(file)) continue;
    if (!mayHoldSettings(file, importer))
      notes.add(`the module includes ${file}, which is ${reason}`);
    else
      problems.add(
        `${use}, which is ${reason}, and may hold local settings or secrets. ${remedy}, or add the file to Git if it belongs in the module.`,
      );
  }
  for (const note of notes) console.warn(`note: ${note}`);
  if (problems.size > 0) throw new Error([...problems].join("\n"));
}

/**
 * @param {import("esbuild").Metafile} metafile
 * @returns {{ importer: string, file: string }[]} the imports of the project's files
 */
function ownImports({ inputs }) {
  /** @param {string} input may end with a query, or with import attributes */
  const fileOf = (input) => input.replace(/(?:\?| with \{).*$/, "");
  const inputNames = Object.keys(inputs);
  return Object.entries(inputs)
    .filter(([importer]) => importer !== "<stdin>")
    .flatMap(([importer, { imports }]) =>
      imports
        .flatMap((each) =>
          each.external
            ? expandGlob(each.path, importer, inputNames)
            : each.path,
        )
        .map((input) => ({ importer, file: fileOf(input) })),
    )
    .filter(({ file }) => isOwnFile(file) || file.startsWith("out/"))
    .filter(({ file }) => existsSync(file));
}

/**
 * For an import with a variable in its path, esbuild bundles every match, but lists only the pattern.
 *
 * @param {string} pattern
 * @param {string} importer
 * @param {string[]} inputs
 * @returns {string[]} the inputs that may match
 */
function expandGlob(pattern, importer, inputs) {
  const [start = "", ...rest] = pattern.split("*");
  if (rest.length === 0) return [];
  const prefix = path.join(path.resolve(path.dirname(importer)), start);
  return inputs.filter((input) => path.resolve(input).startsWith(prefix));
}

/**
 * @param {string} file
 * @param {string} importer
 * @param {string} generated
 * @returns {string | undefined} undefined for an ordinary or generated file
 */
function whyLocal(file, importer, generated) {
  // The folders that both files are in say nothing about one of them.
  const relative = shortPath(path.relative(path.dirname(importer), file));
  if (HIDDEN.test(relative.replace(GENERATED, "/"))) return "hidden";
  // tsc may have written its output next to the source.
  const source = file.replace(/js$/, "ts");
  if (source !== file && existsSync(source))
    return whyLocal(source, importer, generated.replace(/js$/, "ts"));

  // A rule that also ignores the importer, or a whole generated folder, is not about local settings.
  const peers = [importer];
  if (GENERATED.test(relative)) peers.push(generated);
  return whyIgnored(file, peers, mayHoldSettings(file, importer));
}

/**
 * A rule for a whole folder, such as `dist/`, hides the rules for the names in it.
 *
 * @param {string} file
 * @param {string} importer
 * @returns {string | undefined} undefined unless a rule ignores it or its original by name
 */
function whyLocalCopy(file, importer) {
  if (!mayHoldSettings(file, importer) || GENERATED_FILE.test(file))
    return undefined;
  if (!whyIgnored(file, [])) return undefined;
  const root = /^(?:\.\.\/)+[^/]+(?=\/)/.exec(file)?.[0] ?? ".";
  const files =
    filesByRoot.get(root) ??
    filesIn(root, { recursive: true, skipped: /^\.|^node_modules$/ });
  filesByRoot.set(root, files);
  const originals = files.filter((each) => isCopy(file, each, root));
  /** @param {string} original */
  const isShared = (original) =>
    !whyIgnored(original, ["package.json"]) || isTracked(original);
  if (originals.some(isShared)) return undefined;

  for (const original of originals) {
    const [outer = "", inner] = original.split(SETTINGS_FOLDER);
    const folder = inner === undefined ? path.dirname(original) : outer;
    const peer = `index${path.extname(original).replace(SECRET_EXTENSION, "")}`;
    const reason = whyIgnored(original, [path.join(folder, peer)]);
    if (reason) return `a copy of ${original}, which is ${reason}`;
  }
  // Without an original, a tool may have written it. Neither `*.json` nor `*secret*` is about this one name.
  const name = path.basename(file);
  if (CODE.test(name) && !name.includes(".local.")) return undefined;
  const similar = name.replace(SECRET_EXTENSION, ".x").replace(/\.|$/, "x$&");
  const elsewhere = path.join(root, "index");
  return whyIgnored(`${elsewhere}/${name}`, [`${elsewhere}/${similar}`]);
}

/**
 * @param {string} file
 * @param {string} original
 * @param {string} root
 * @returns {boolean} also true for a compiled source file
 */
function isCopy(file, original, root) {
  if (original === file) return false;
  // The output has the layout of a folder such as src.
  if (/js$/.test(file) && /ts$/.test(original)) {
    const source = path.relative(root, original).replace(/^[^/]*\//, "");
    return file.replace(/js$/, "ts").endsWith(`/${source}`);
  }
  // tsc formats the JSON that it copies.
  const content = (/** @type {string} */ each) =>
    readText(each).replace(/\s/g, "");
  return (
    path.basename(file) === path.basename(original) &&
    lstatSync(original).isFile() &&
    content(file) === content(original)
  );
}

/**
 * @param {string} file
 * @param {string[]} peers a list that also ignores one of these is skipped
 * @param {boolean} usesGit
 * @returns {string | undefined}
 */
function whyIgnored(file, peers, usesGit = true) {
  const list = ignoreFilesFor(file).find(
    (each) =>
      isListed(file, each) && !peers.some((peer) => isListed(peer, each)),
  );
  if (list !== undefined) return `ignored by ${path.relative("", list)}`;
  // Git also reads .git/info/exclude and the user's global list.
  if (usesGit && isIgnored(file) && !peers.some(isIgnored))
    return "ignored by Git";
  return undefined;
}

/**
 * @param {string} file
 * @returns {string} the innermost one that it is in, with a final slash, or else nothing
 */
function generatedFolder(file) {
  return new RegExp(`^.*${GENERATED.source}`).exec(file)?.[0] ?? "";
}

/**
 * @param {string} file
 * @param {string} importer
 * @returns {boolean}
 */
function mayHoldSettings(file, importer) {
  const relative = path.relative(path.dirname(importer), file);
  return (
    !CODE.test(file) ||
    SETTINGS.test(path.basename(file)) ||
    SETTINGS_FOLDER.test(relative)
  );
}

/**
 * @param {string} file
 * @returns {string[]} the possible ignore files, up to the root of its repository or installed package
 */
function ignoreFilesFor(file) {
  const folder = path.dirname(path.resolve(file));
  if (folder === file || path.basename(folder) === "node_modules") return [];
  const own = [".gitignore", ".dockerignore"].map((name) =>
    path.join(folder, name),
  );
  const isRoot = existsSync(path.join(folder, ".git"));
  return isRoot ? own : [...own, ...ignoreFilesFor(folder)];
}

/**
 * @param {string} file
 * @param {string} ignoreFile
 * @returns {boolean}
 */
function isListed(file, ignoreFile) {
  const relative = path.relative(path.dirname(ignoreFile), file);
  if (!ignore.isPathValid(relative)) return false;
  const rules = rulesByFile.get(ignoreFile) ?? readRules(ignoreFile);
  rulesByFile.set(ignoreFile, rules);
  return rules.ignores(relative);
}

/**
 * @param {string} ignoreFile
 * @returns {import("ignore").Ignore}
 */
function readRules(ignoreFile) {
  let text = readText(ignoreFile);
  // Docker's patterns always start at the root.
  if (ignoreFile.endsWith(".dockerignore"))
    text = text.replace(/^[ \t]*(!?)(?:\.?\/)?(?=[^#\s])/gm, "$1/");
  return ignore({ ignoreCase: false }).add(text);
}

/**
 * @param {string} file
 * @returns {boolean} false without Git or a repository
 */
function isTracked(file) {
  const args = ["ls-files", "--error-unmatch", "--", path.basename(file)];
  return spawnSync("git", args, { cwd: path.dirname(file) }).status === 0;
}

/**
 * @param {string} file
 * @returns {boolean} false without Git or a repository
 */
function isIgnored(file) {
  const folder = path.dirname(file);
  const cwd = existsSync(folder) ? folder : path.dirname(folder);
  const args = ["check-ignore", "--quiet", "--", path.relative(cwd, file)];
  return spawnSync("git", args, { cwd }).status === 0;
}
