import { rename } from "node:fs/promises";
import { join } from "node:path";

import { IncompleteEntryError } from "../init/conversion.js";
import { WARM_UP_FILE } from "../init/go-entry.js";
import {
  ENTRY,
  entryFor,
  findFunction,
  moduleName,
  requirePlainServer,
} from "../init/typescript-function.js";
import { exists } from "../shared/project-files.js";
import type { BuildJob, BuildPlan } from "./plan.js";
import { BuilderFailure, runBuilder } from "./run-builder.js";

/** @throws FileError */
export async function planTypeScript(folder: string): Promise<BuildPlan> {
  const name = await moduleName(folder);
  const hasEntry = await exists(join(folder, ENTRY));
  const found = hasEntry ? null : await findFunction(folder);
  const settings = hasEntry ? [ENTRY] : [];
  if (await exists(join(folder, WARM_UP_FILE))) settings.push(WARM_UP_FILE);

  async function run({ cache, env, output, workDir }: BuildJob): Promise<void> {
    if (found !== null)
      await requirePlainServer(folder, found).catch(failLikeBuilder);
    const node = async (...args: string[]): Promise<void> => {
      await runBuilder([process.execPath, ...args], { cwd: folder, env });
    };
    // The cache's lock also protects the node_modules that a workspace's functions share.
    const adapter = await cache.provide("typescript", (directory) =>
      node(join(directory, "wasmfn/install.js")),
    );
    // The builder writes its bundle beside the module, where the project's linter would find it.
    const staged = join(workDir, "module.wasm");
    const inferred = found === null ? [] : [entryFor(found)];
    await node(join(adapter, "wasmfn/build.js"), ENTRY, staged, ...inferred);
    await rename(staged, output);
  }

  return {
    name,
    abi: 2,
    root: folder,
    settings,
    notes: [],
    run,
  };
}

/** Prints the remedy without a prefix, so that the file in it can be saved as it is. */
function failLikeBuilder(thrown: unknown): never {
  if (!(thrown instanceof IncompleteEntryError)) throw thrown;
  process.stderr.write(thrown.remedy);
  throw new BuilderFailure(thrown.message, 1);
}
