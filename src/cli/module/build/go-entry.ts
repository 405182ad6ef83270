/** Finds a Go function's main package, and the files that the build adds to it. */
import { join, posix } from "node:path";

import { FileError } from "../../files/error.js";
import { NoFunctionError } from "../init/conversion.js";
import {
  IGNORE_CONSTRAINT,
  instantiation,
  MODULE_FILE,
} from "../init/go-entry.js";
import {
  choosePackage,
  findOwnServerPackages,
  findServingPackages,
  type GoModule,
  OWN_SERVER,
} from "../init/go-main.js";
import { shownPath } from "../shared/project-files.js";
import { withEntrySource } from "./plan.js";

const ADAPTER_IMPORT = /\/wasmfn"/u;

export interface GoProject {
  /** The directory of go.mod. All other paths are relative to it. */
  readonly root: string;
  readonly goModule: GoModule;
  readonly sources: ReadonlyMap<string, string>;
}

export interface GoEntry {
  /** The file that registers the function with the adapter. It is in the main package. */
  readonly path: string;
  readonly source: string;
  readonly isInferred: boolean;
  readonly notes: readonly string[];
}

/**
 * @param folder the main package, or a directory with one main package below it
 * @throws FileError
 */
export function findGoEntry(project: GoProject, folder: string): GoEntry {
  const { root, goModule, sources } = project;
  const serving = findServingPackages(goModule, sources);
  const configured = [...sources]
    .filter(([path]) => posix.basename(path) === MODULE_FILE)
    .filter(([, text]) => ADAPTER_IMPORT.test(text))
    .map(([path]) => posix.dirname(path));
  const candidates = new Set(
    [...serving, ...configured, ...findOwnServerPackages(sources)].filter(
      (path) => isWithin(path, folder),
    ),
  );
  const mainPackage = choosePackage([...candidates].sort(), folder);
  if (mainPackage === null) throw noFunction(project, folder);

  const moduleGo = posix.join(mainPackage, MODULE_FILE);
  if (configured.includes(mainPackage)) {
    const text = sources.get(moduleGo) ?? "";
    const source = text.replace(IGNORE_CONSTRAINT, "//go:build wasip1");
    return { path: moduleGo, source, isInferred: false, notes: [] };
  }

  // The project may have an unrelated module.go.
  const path = posix.join(mainPackage, "wasmfn_entry.go");
  if (serving.includes(mainPackage)) {
    const source = initSource(goModule, "\twasmfn.Main(main)\n");
    return { path, source, isInferred: true, notes: [] };
  }
  const { value, reminders, notes } = instantiation(sources, root, mainPackage);
  const source = initSource(goModule, `${reminders}\twasmfn.Run(${value})\n`);
  const saved = `//go:build ignore\n\n${source}`;
  return {
    path,
    source,
    isInferred: true,
    notes: withEntrySource(notes, shownPath(moduleGo), saved),
  };
}

/** A file of the main package that sets the warm-up request. */
export function warmUpSource(goModule: GoModule, request: string): string {
  // A JSON string is a Go string, except that Go refuses a literal byte order mark.
  const literal = JSON.stringify(request).replaceAll("\uFEFF", "\\ufeff");
  return initSource(goModule, `\twasmfn.WarmUp([]byte(${literal}))()\n`);
}

function initSource({ path }: GoModule, body: string): string {
  return `package main\n\nimport "${path}/wasmfn"\n\nfunc init() {\n${body}}\n`;
}

function isWithin(path: string, folder: string): boolean {
  return folder === "." || `${path}/`.startsWith(`${folder}/`);
}

/** A program that may serve a function through the project's own server is never skipped. */
function noFunction({ root, sources }: GoProject, folder: string): FileError {
  const message = `${shownPath(join(root, folder))} has no function: expected a main package that calls Serve of Crossplane's Go SDK, or that has a ${MODULE_FILE} (see docs/go.md)`;
  const files = [...sources];
  const hasMain = files.some(
    ([path, text]) => isWithin(path, folder) && /^func main\(/mu.test(text),
  );
  return hasMain && files.some(([, text]) => text.includes(OWN_SERVER))
    ? new FileError("file-invalid", message)
    : new NoFunctionError(message);
}
