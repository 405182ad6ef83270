/**
 * Finds the main package of a Go function. Scans the source text, so that `module init` needs no Go
 * toolchain.
 */
import { readdir } from "node:fs/promises";
import { join, posix } from "node:path";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { withoutLiterals } from "./go-source.js";
import { readSourceText } from "./source-text.js";

export const GO_SDK = "github.com/crossplane/function-sdk-go";
export const MODULE_FILE = "module.go";
export const GO_SOURCE = /^[^._].*(?<!_test)\.go$/u;

/** Folders to skip: those that Go ignores, dependency folders and the `wasmfn` adapter. */
const SKIPPED_FOLDER = /^[._]|^(?:testdata|vendor|node_modules|wasmfn)$/u;
const SDK_IMPORT =
  /^\s*(?:import\s+)?(?<alias>\w+\s+)?"github\.com\/crossplane\/function-sdk-go"/mu;
const IGNORED_FILE = /^\/\/go:build (?:ignore|generate|tools)\b/mu;

const SERVICE = /\b(?:Register|Unimplemented)FunctionRunnerServiceServer\b/u;

/** What a project's go.mod says. */
export interface GoModule {
  readonly path: string;
  /** Whether it requires the SDK, directly or for a dependency. */
  readonly requiresSdk: boolean;
}

/** The sources of a Go module by their relative paths, without tests, nested modules and unreadable files. */
export async function readGoSources(
  root: string,
  folder = ".",
): Promise<Map<string, string>> {
  const sources = new Map<string, string>();
  const entries = await readdir(join(root, folder), {
    withFileTypes: true,
  }).catch(() => []);
  if (folder !== "." && entries.some(({ name }) => name === "go.mod"))
    return sources;
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = posix.join(folder, entry.name);
    if (entry.isDirectory() && !SKIPPED_FOLDER.test(entry.name))
      for (const [file, text] of await readGoSources(root, path))
        sources.set(file, text);
    else if (GO_SOURCE.test(entry.name)) {
      const text = await readSourceText(join(root, path));
      if (text !== null) sources.set(path, text);
    }
  }
  return sources;
}

/** The folders of the main packages that directly or indirectly call the SDK's `Serve`. */
export function findServingPackages(
  goModule: GoModule,
  sources: ReadonlyMap<string, string>,
): string[] {
  const isInProject = [...sources.values()].some(
    (text) =>
      !IGNORED_FILE.test(text) && (callsServe(text) || startsOwnServer(text)),
  );
  // Otherwise a shared library must call it, which the build verifies.
  const matches = isInProject ? callsServe : () => goModule.requiresSdk;
  return findMainPackages(goModule, sources, matches);
}

/** The folders of the main packages that have a matching file, or that import one within the Go module. */
export function findMainPackages(
  { path: modulePath }: GoModule,
  sources: ReadonlyMap<string, string>,
  matches: (text: string) => boolean,
): string[] {
  const files = [...sources]
    .filter(([, text]) => !IGNORED_FILE.test(text))
    .map(([path, text]) => ({ folder: posix.dirname(path), text }));
  const found = new Set(
    files.filter(({ text }) => matches(text)).map(({ folder }) => folder),
  );
  // Iterating over a Set also visits the folders that are added during the loop.
  for (const folder of found) {
    const imported = `"${posix.join(modulePath, folder)}"`;
    for (const file of files)
      if (!found.has(file.folder) && file.text.includes(imported))
        found.add(file.folder);
  }
  return [...found].filter((folder) =>
    files.some(
      (file) => file.folder === folder && /^func main\(/mu.test(file.text),
    ),
  );
}

/** Whether a module.go is an entry point. A project may have an unrelated file of that name. */
export function importsAdapter(text: string): boolean {
  return text.includes('/wasmfn"');
}

export function isInMainPackage(text: string): boolean {
  return /^package main\b/mu.test(text) && !IGNORED_FILE.test(text);
}

export function startsOwnServer(text: string): boolean {
  return text.includes("RegisterFunctionRunnerServiceServer");
}

/** The folders of the main packages that start their own server, or declare the function's type. */
export function findOwnServerPackages(
  goModule: GoModule,
  sources: ReadonlyMap<string, string>,
): string[] {
  const declaring = [...sources]
    .filter(([, text]) => isInMainPackage(text) && SERVICE.test(text))
    .map(([path]) => posix.dirname(path));
  const starting = findMainPackages(goModule, sources, startsOwnServer);
  return [...new Set([...declaring, ...starting])];
}

/**
 * Returns `preferred` if it is among the packages, and otherwise the only one, or null.
 * @throws FileError file-invalid if there are several
 */
export function choosePackage(
  packages: readonly string[],
  preferred: string,
): string | null {
  if (packages.includes(preferred)) return preferred;
  if (packages.length <= 1) return packages[0] ?? null;
  throw new FileError(
    "file-invalid",
    `expected one main package with a function, found ${escaped(packages.join(", "), 1000)}: pass their directories to \`function-wasm module build\``,
  );
}

export function callsServe(text: string): boolean {
  const imported = SDK_IMPORT.exec(text);
  if (imported === null) return false;
  const name = imported.groups?.["alias"]?.trim() ?? "function";
  return new RegExp(String.raw`\b${name}\.Serve\b`, "u").test(
    withoutLiterals(text),
  );
}
