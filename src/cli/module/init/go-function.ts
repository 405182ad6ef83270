import { join, posix } from "node:path";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists, findUpwards } from "../shared/project-files.js";
import type { Additions } from "./conversion.js";
import { entryPoint, WARM_UP_FILE } from "./go-entry.js";
import { GO_SDK, type GoModule, readGoSources } from "./go-main.js";
import { readSourceText } from "./source-text.js";
import { readTemplate } from "./template.js";
import { warningText } from "../../common/diagnostics.js";

/** The template's files that a conversion adds, besides the adapter's sources. */
const ADDED = /^(?:build$|wasmfn\.yaml$)/u;

/**
 * The files to add so that a Go function builds as a module. Existing files are never replaced.
 * @throws FileError file-unreadable, file-invalid
 */
export async function missingInGoFunction(folder: string): Promise<Additions> {
  const { goModule, sources } = await readGoModule(folder);
  const name = await goModuleName(folder, goModule.path);
  const entry = await entryPoint(goModule, sources, folder);
  const files = sources.has(entry.file.path) ? [] : [entry.file];
  const mainPackage = posix.dirname(entry.file.path);
  const warmUp = posix.join(mainPackage, WARM_UP_FILE);
  const source = sources.get(entry.file.path) ?? entry.file.text;
  const embedsWarmUp = source.includes(`//go:embed ${WARM_UP_FILE}`);
  // The runtime replaces an empty request with its built-in one.
  if (embedsWarmUp && !(await exists(join(folder, warmUp))))
    files.push({ path: warmUp, text: "{}\n", mode: 0o644 });
  const assignment = `package=${shellWord(mainPackage)}`;
  for (const added of await readTemplate("go")) {
    if (!ADDED.test(added.path) || (await exists(join(folder, added.path))))
      continue;
    const text =
      added.path === "wasmfn.yaml"
        ? // The template's config schema does not apply to this function.
          `abi: 1\nname: "${name}"\nversion: 0.1.0\n`
        : added.text.replace(/^package=\.$/mu, () => assignment);
    files.push({ ...added, text });
  }
  const notes = [...entry.notes];
  // Only `module build` adds the request to a module.go that lacks it.
  const lacksWarmUp = !source.includes("wasmfn.WarmUp(");
  if (lacksWarmUp && (await exists(join(folder, warmUp))))
    notes.push(
      warningText(
        `./build ignores ${WARM_UP_FILE} until module.go embeds it and passes it to wasmfn.WarmUp`,
      ),
    );
  return { name, files, notes };
}

/**
 * Reads the Go module whose go.mod is in the folder.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readGoModule(
  folder: string,
): Promise<{ goModule: GoModule; sources: Map<string, string> }> {
  const file = join(folder, "go.mod");
  const goMod = await readFileText(file);
  const path = /^module\s+"?([^\s"]+)/mu.exec(goMod)?.[1];
  if (path === undefined)
    throw new FileError("file-invalid", `${file} has no module directive`);
  const sources = await readGoSources(folder);
  requireSupportedSdk(file, goMod, sources);
  // In a workspace, another module may require it.
  const requiresSdk =
    goMod.includes(GO_SDK) || (await findUpwards(folder, "go.work")) !== null;
  return { goModule: { path, requiresSdk }, sources };
}

/** The default name of the module that is built from a folder. */
export async function goModuleName(
  folder: string,
  importPath: string,
): Promise<string> {
  return nameOf((await packageName(folder)) ?? importPath);
}

/**
 * Checks the SDK version: version 0.3 introduced `proto/v1`. A Go pseudo-version may be older or
 * newer than its version number suggests.
 */
function requireSupportedSdk(
  file: string,
  goMod: string,
  sources: ReadonlyMap<string, string>,
): void {
  const old = /\bfunction-sdk-go"?\s+(v0\.[0-2]\.\S+)/u.exec(goMod)?.[1];
  const usesV1 = [...sources.values()].some((text) =>
    text.includes(`"${GO_SDK}/proto/v1"`),
  );
  if (old === undefined || usesV1) return;
  throw new FileError(
    "file-invalid",
    `${file}: expected ${GO_SDK} v0.3.0 or newer, got ${escaped(old)}: upgrade it, and import its proto/v1 instead of proto/v1beta1`,
  );
}

/** A folder as a relative Go package path, quoted for the build script. */
function shellWord(folder: string): string {
  return folder === "." ? "." : `'./${folder.replaceAll("'", "'\\''")}'`;
}

/**
 * The name of the function's Crossplane package, unless it still has the upstream template's. In a monorepo, several
 * functions can share one Go module path.
 */
async function packageName(folder: string): Promise<string | undefined> {
  const file = join(folder, "package/crossplane.yaml");
  const name = /^ {2}name: *["']?([a-z][\w-]*)["']?\s*$/mu.exec(
    (await readSourceText(file)) ?? "",
  )?.[1];
  return name === "function-template-go" ? undefined : name;
}

/** The module name: the last element of a Go module path, without a major version suffix. */
function nameOf(path: string): string {
  const last =
    path
      .replace(/\/v\d+$/u, "")
      .split("/")
      .at(-1) ?? "";
  return (
    last
      .toLowerCase()
      .replaceAll(/[^a-z0-9]+/gu, "-")
      .replaceAll(/^[^a-z]+|-$/gu, "") || "function"
  );
}
