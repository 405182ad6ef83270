/** Finds a Go function's main package, and the files that the build adds to it. */
import { join, posix } from "node:path";

import {
  type IncompleteEntryError,
  NoFunctionError,
} from "../init/conversion.js";
import { IGNORE_CONSTRAINT } from "../init/go-entry.js";
import {
  callsServe,
  choosePackage,
  findMainPackages,
  GO_SDK,
  type GoModule,
  importsAdapter,
  MODULE_FILE,
  startsOwnServer,
} from "../init/go-main.js";
import { ownServerError } from "../init/go-own-server.js";
import { shownPath } from "../shared/project-files.js";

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
  /** `guessed`: the program's own code never mentions the SDK, so it may be an unrelated tool. */
  readonly origin: "guessed" | "inferred" | "project";
  /** Set if the build must stop until the author saves an entry point. */
  readonly failure?: IncompleteEntryError;
}

/**
 * @param folder the main package, or a directory with one main package below it
 * @throws FileError
 */
export function findGoEntry(project: GoProject, folder: string): GoEntry {
  const { root, goModule, sources } = project;
  const mains = (matches: (text: string) => boolean): string[] =>
    findMainPackages(goModule, sources, matches).filter((path) =>
      isWithin(path, folder),
    );
  const serving = mains(callsServe);
  const withOwnServer = mains(startsOwnServer);
  const configured = [...sources]
    .filter(([path]) => posix.basename(path) === MODULE_FILE)
    .filter(([, text]) => importsAdapter(text))
    .map(([path]) => posix.dirname(path))
    .filter((path) => isWithin(path, folder));
  const certain = [...new Set([...serving, ...withOwnServer, ...configured])];
  // Any other program may call Serve through a dependency, which the builder verifies.
  const likely =
    choosePackage(certain.sort(), folder) ??
    choosePackage(
      mains((text) => text.includes(GO_SDK)),
      folder,
    );
  const mainPackage =
    likely ??
    choosePackage(
      mains(() => goModule.requiresSdk),
      folder,
    );
  if (mainPackage === null) throw noGoFunction(join(root, folder));

  const moduleGo = posix.join(mainPackage, MODULE_FILE);
  if (configured.includes(mainPackage)) {
    const text = sources.get(moduleGo) ?? "";
    const source = text.replace(IGNORE_CONSTRAINT, "//go:build wasip1");
    return { path: moduleGo, source, origin: "project" };
  }

  // The project may have an unrelated module.go.
  const path = posix.join(mainPackage, "wasmfn_entry.go");
  if (serving.includes(mainPackage) || !withOwnServer.includes(mainPackage)) {
    const source = initSource(goModule, "\twasmfn.Main(main)\n");
    return { path, source, origin: likely === null ? "guessed" : "inferred" };
  }
  const failure = ownServerError(
    { root, folder: mainPackage, sources },
    (comments, value) =>
      `//go:build ignore\n\n${initSource(goModule, `${comments}\twasmfn.Run(${value})\n`)}`,
  );
  return { path, source: "", origin: "inferred", failure };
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

export function noGoFunction(folder: string): NoFunctionError {
  return new NoFunctionError(
    `${shownPath(folder)} has no function: expected a main package that calls Serve of Crossplane's Go SDK, or that has a ${MODULE_FILE} (see docs/go.md)`,
  );
}
