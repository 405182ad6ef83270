/** Finds a Go function's main package, and the files that the build adds to it. */
import { join, posix } from "node:path";

import { NoFunctionError } from "../init/conversion.js";
import {
  IGNORE_CONSTRAINT,
  instantiation,
  MAIN_NOT_RUN,
  MODULE_FILE,
  redactionFailure,
  saveAdvice,
  SETUP_LOST,
} from "../init/go-entry.js";
import {
  callsServe,
  choosePackage,
  findMainPackages,
  GO_SDK,
  type GoModule,
  startsOwnServer,
} from "../init/go-main.js";
import { shownPath } from "../shared/project-files.js";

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
  /** `guessed`: the program's own code never mentions the SDK, so it may be an unrelated tool. */
  readonly origin: "guessed" | "inferred" | "project";
  readonly notes: readonly string[];
  /** Why the build must fail. The notes have the details and the remedy. */
  readonly failure?: string;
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
    .filter(([, text]) => ADAPTER_IMPORT.test(text))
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
  const file = shownPath(join(root, moduleGo));
  if (configured.includes(mainPackage)) {
    const text = sources.get(moduleGo) ?? "";
    const source = text.replace(IGNORE_CONSTRAINT, "//go:build wasip1");
    const entry = { path: moduleGo, source, origin: "project" } as const;
    const failure = redactionFailure(goModule.path, sources, mainPackage, file);
    if (failure === null) return { ...entry, notes: [] };
    return { ...entry, notes: [failure], failure };
  }

  // The project may have an unrelated module.go.
  const path = posix.join(mainPackage, "wasmfn_entry.go");
  if (serving.includes(mainPackage) || !withOwnServer.includes(mainPackage)) {
    const source = initSource(goModule, "\twasmfn.Main(main)\n");
    return {
      path,
      source,
      origin: likely === null ? "guessed" : "inferred",
      notes: [],
    };
  }
  const { value, dropped, reminders } = instantiation(
    goModule.path,
    sources,
    root,
    mainPackage,
  );
  const source = initSource(goModule, `${reminders}\twasmfn.Run(${value})\n`);
  const entry = { path, source, origin: "inferred" } as const;
  if (dropped.length === 0)
    return { ...entry, notes: [`note: ${MAIN_NOT_RUN}`] };
  const advice = saveAdvice(file, sources.has(moduleGo));
  const note = `${SETUP_LOST}: ${advice}:\n\n//go:build ignore\n\n${source}`;
  return { ...entry, notes: [note], failure: SETUP_LOST };
}

/** Returns an error message if the project's own ./build would drop the log redaction of `main`. */
export function scriptFailure({
  root,
  goModule,
  sources,
}: GoProject): string | null {
  const serves = (text: string) => callsServe(text) || startsOwnServer(text);
  for (const folder of findMainPackages(goModule, sources, serves)) {
    const path = posix.join(folder, MODULE_FILE);
    if (IGNORE_CONSTRAINT.test(sources.get(path) ?? "")) continue;
    const file = shownPath(join(root, path));
    const failure = redactionFailure(goModule.path, sources, folder, file);
    if (failure !== null) return failure;
  }
  return null;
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
