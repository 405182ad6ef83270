/** Plans a Go build. An overlay gives the builder the files that `module init` would have added. */
import { access, constants, readdir } from "node:fs/promises";
import { join, posix, relative } from "node:path";

import { errorText } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { WARM_UP_FILE } from "../init/go-entry.js";
import { goModuleName, readGoModule } from "../init/go-function.js";
import { GO_SOURCE, MODULE_FILE, readGoSources } from "../init/go-main.js";
import { readSourceText } from "../init/source-text.js";
import {
  exists,
  findUpwards,
  MANIFEST_NAME,
  shownPath,
} from "../shared/project-files.js";
import { runGoBuilder } from "./go-builder.js";
import {
  findGoEntry,
  type GoEntry,
  type GoProject,
  noGoFunction,
  warmUpSource,
} from "./go-entry.js";
import type { BuildPlan } from "./plan.js";
import { BuilderFailure } from "./run-builder.js";
import { warningText } from "../../common/diagnostics.js";

/** The runtime's limit. */
const MAX_WARM_UP_BYTES = 1024 * 1024;

/** @throws FileError */
export async function planGo(folder: string): Promise<BuildPlan> {
  const root = (await findUpwards(folder, "go.mod")) ?? folder;
  const { goModule, sources } = await readGoModule(root);
  const project = { root, goModule, sources };
  const below = relative(root, folder) || ".";
  // Like `./...`, the search from the root skips links and directories such as _tools.
  if (below !== ".")
    for (const [path, text] of await readGoSources(root, below))
      sources.set(path, text);
  const entry = await requireEntry(project, below);
  const mainPackage = posix.dirname(entry.path);
  const mainDir = join(root, mainPackage);

  const added = new Map([[entry.path, entry.source]]);
  const settings = entry.origin === "project" ? [join(root, entry.path)] : [];
  const [warmUp] = await existing([mainDir, folder], WARM_UP_FILE);
  if (warmUp !== undefined) settings.push(warmUp);
  if (warmUp !== undefined && !entry.source.includes("wasmfn.WarmUp("))
    added.set(
      posix.join(mainPackage, "wasmfn_warm_up.go"),
      warmUpSource(goModule, await readWarmUp(warmUp)),
    );

  const used = [...settings, join(folder, MANIFEST_NAME)];
  const ignored = await misplacedSettings([mainDir, folder, root], used);
  return {
    name: await goModuleName(folder, posix.join(goModule.path, below)),
    abi: 1,
    root,
    settings: settings.map((file) => relative(folder, file)),
    notes: [
      ...ignored.map((file) =>
        warningText(
          `ignoring ${shownPath(file)}: this build reads ${MANIFEST_NAME} in ${shownPath(folder)}, and other settings in the main package`,
        ),
      ),
      ...(entry.failure === undefined ? [] : [entry.failure.remedy]),
    ],
    async run(job) {
      if (entry.failure !== undefined)
        throw new BuilderFailure(entry.failure.message, 1);
      try {
        await runGoBuilder(job, project, mainPackage, added);
      } catch (thrown) {
        const isTool =
          entry.origin === "guessed" &&
          errorText(thrown).includes("never calls Serve");
        throw isTool ? noGoFunction(folder) : thrown;
      }
    },
  };
}

/** Reports an unreadable file in a directory that seems to have no function, so that it is not skipped. */
async function requireEntry(
  project: GoProject,
  below: string,
): Promise<GoEntry> {
  try {
    return findGoEntry(project, below);
  } catch (thrown) {
    const folder = join(project.root, below);
    for (const name of await readdir(folder))
      if (GO_SOURCE.test(name))
        await access(join(folder, name), constants.R_OK);
    throw thrown;
  }
}

/** The settings files in these directories that are not used, and that no used file replaces. */
async function misplacedSettings(
  directories: readonly string[],
  used: readonly string[],
): Promise<string[]> {
  const misplaced: string[] = [];
  for (const name of [MANIFEST_NAME, WARM_UP_FILE, MODULE_FILE]) {
    const files = await existing(directories, name);
    if (files.some((file) => used.includes(file))) continue;
    for (const file of files)
      if (
        name !== MODULE_FILE ||
        (await readSourceText(file))?.includes("wasmfn")
      )
        misplaced.push(file);
  }
  return misplaced;
}

async function existing(
  directories: readonly string[],
  name: string,
): Promise<string[]> {
  const files: string[] = [];
  for (const directory of new Set(directories))
    if (await exists(join(directory, name))) files.push(join(directory, name));
  return files;
}

async function readWarmUp(file: string): Promise<string> {
  const text = await readFileText(file);
  const invalid = (found: string): FileError =>
    new FileError(
      "file-invalid",
      `${shownPath(file)}: expected a RunFunctionRequest in JSON of at most 1 MiB, got ${found}: write one with \`function-wasm module run --save-request\``,
    );
  let request: unknown;
  try {
    request = JSON.parse(text);
  } catch {
    throw invalid("invalid JSON");
  }
  const compact = JSON.stringify(request);
  if (!compact.startsWith("{")) throw invalid("no object");
  const size = Buffer.byteLength(compact);
  if (size > MAX_WARM_UP_BYTES) throw invalid(`${size} bytes`);
  return compact;
}
