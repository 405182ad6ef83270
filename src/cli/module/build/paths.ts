/** Turns the arguments of `module build` into functions, and finds their languages. */
import { existsSync } from "node:fs";
import { lstat, stat } from "node:fs/promises";
import { join, resolve } from "node:path";

import { escaped } from "../../../common/errors.js";
import type { Environment } from "../../../config/config.js";
import { FileError } from "../../files/error.js";
import { readFileText, unreadableError } from "../../files/text.js";
import { NoFunctionError } from "../init/conversion.js";
import { entriesOf, languagesIn, MARKERS } from "../init/convert.js";
import { findUpwards, shownPath } from "../shared/project-files.js";
import { goMainPackages } from "./go-paths.js";

/** The root of a project of the Crossplane CLI, or of Upbound's. */
const PROJECT_FILES = ["crossplane-project.yaml", "upbound.yaml"];

/** Settings, a Crossplane package and servers, which a library does not have. */
const FUNCTION_FILES = [
  "wasmfn.yaml",
  "warmup.json",
  "module.mjs",
  "package/crossplane.yaml",
  "main.py",
  "function/main.py",
  "main.ts",
  "src/main.ts",
  "src/main.rs",
];

/** Whether the build fails, instead of skipping the path, if it finds no function there. */
export function mustHaveFunction(path: string): boolean {
  return FUNCTION_FILES.some((file) => existsSync(join(path, file)));
}

/**
 * Replaces each Crossplane project and Go package pattern with its functions, and removes duplicates.
 * @throws FileError if a path does not exist
 */
export async function functionPaths(
  args: readonly string[],
  env: Environment,
): Promise<string[]> {
  const paths: string[] = [];
  for (const path of args.length === 0 ? ["."] : args) {
    const found = [
      ...(await goMainPackages(path, env)),
      ...(await embeddedFunctions(path)),
    ];
    if (found.length === 0 && path.endsWith("..."))
      throw new FileError(
        "file-invalid",
        `${shownPath(path)} matches no main package of the current Go module`,
      );
    if (found.length === 0)
      await lstat(path).catch((cause: unknown) => {
        throw unreadableError(path, cause);
      });
    paths.push(...(found.length > 0 ? found : [path]));
  }
  return [...new Map(paths.map((path) => [resolve(path), path])).values()];
}

async function embeddedFunctions(project: string): Promise<string[]> {
  for (const name of PROJECT_FILES) {
    const file = join(project, name);
    if (!existsSync(file)) continue;
    const folder = join(project, await functionsFolder(file));
    return (await entriesOf(folder))
      .filter((entry) => !entry.startsWith("."))
      .sort()
      .map((entry) => join(folder, entry));
  }
  return [];
}

async function functionsFolder(projectFile: string): Promise<string> {
  const { default: yaml } = await import("yaml");
  const text = (await readFileText(projectFile)).replaceAll(/\r\n?/gu, "\n");
  const [document] = yaml.parseAllDocuments(text, { prettyErrors: false });
  const error = document?.errors[0];
  if (error !== undefined)
    throw new FileError(
      "file-invalid",
      `${shownPath(projectFile)} is not valid YAML: ${escaped(error.message)}`,
    );
  const folder = document?.getIn(["spec", "paths", "functions"]);
  return typeof folder === "string" && folder !== "" ? folder : "functions";
}

/**
 * @param folder an absolute path
 * @param lang the value of `--lang`
 * @throws FileError
 */
export async function languageOf(
  folder: string,
  lang: string | undefined,
): Promise<string> {
  const shown = shownPath(folder);
  if (!(await stat(folder)).isDirectory())
    throw new NoFunctionError(
      `${shown}: expected the directory of a function, got a file`,
    );
  const found = await languagesIn(folder);
  const mayBeGoPackage =
    found.length === 0 ||
    (await entriesOf(folder)).some((name) => name.endsWith(".go"));
  const goRoot = mayBeGoPackage ? await findUpwards(folder, "go.mod") : null;
  if (goRoot !== null && goRoot !== folder) found.push("go");
  const [first] = found;
  if (first === undefined)
    throw new NoFunctionError(
      `${shown} has no Go, Python or TypeScript function: expected one of ${MARKERS.join(", ")}; pass the function's directory, or several, as in functions/*`,
    );
  if (found.length === 1) return first;
  if (lang !== undefined && found.includes(lang)) return lang;
  throw new FileError(
    "file-invalid",
    `${shown} has project files of ${found.join(" and ")}: choose one with --lang`,
  );
}
