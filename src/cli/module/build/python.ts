import { writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { packageRoot } from "../../../util/package-root.js";
import { FileError } from "../../files/error.js";
import {
  NEEDS_PYTHON,
  readPythonFunction,
  START_BUILDER,
} from "../init/python-function.js";
import { shownPath } from "../shared/project-files.js";
import { type BuildJob, type BuildPlan, withEntrySource } from "./plan.js";
import { runBuilder } from "./run-builder.js";

const ENTRY = "module.py";

/** @throws FileError */
export async function planPython(folder: string): Promise<BuildPlan> {
  const { name, isEmbedded, entry, notes, runnerFiles } =
    await readPythonFunction(folder);
  if (runnerFiles.length > 1)
    throw new FileError(
      "file-invalid",
      `${shownPath(folder)}: expected one function, found them in ${shownPath(runnerFiles.join(", "))}: pass each function's directory, or choose one in ${ENTRY} (see docs/python.md)`,
    );

  async function run({ cache, env, output, workDir }: BuildJob): Promise<void> {
    const venv = join(dirname(workDir), ".venv-module");
    const args = ["module", output, "--venv", venv];
    if (isEmbedded) args.push("--package", "function");
    if (entry !== null) {
      await writeFile(join(workDir, ENTRY), entry);
      args.push("--entry", join(workDir, ENTRY));
    }
    const adapter = await cache.provide("python");
    const extensions = new URL("dist/python-extensions", packageRoot);
    await runBuilder(["python3", "-c", START_BUILDER, adapter, ...args], {
      cwd: folder,
      env: { ...env, WASMFN_PACKAGED_EXTENSIONS: fileURLToPath(extensions) },
      ifMissing: NEEDS_PYTHON,
    });
  }

  return {
    name,
    abi: 2,
    root: folder,
    settings: entry === null ? [ENTRY] : [],
    notes: withEntrySource(notes, join(folder, ENTRY), entry ?? ""),
    run,
  };
}
