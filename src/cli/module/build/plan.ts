import type { Environment } from "../../../config/config.js";
import { shownPath } from "../shared/project-files.js";
import type { AdapterCache } from "./adapter-cache.js";

/** How to build one function. Planning only reads the project. */
export interface BuildPlan {
  /** The module's name, unless the manifest has one. */
  readonly name: string;
  readonly abi: 1 | 2;
  /** The directory in which the builder runs. */
  readonly root: string;
  /** The optional files that the build uses, other than the manifest. */
  readonly settings: readonly string[];
  readonly notes: readonly string[];
  /** @throws BuilderFailure */
  readonly run: (job: BuildJob) => Promise<void>;
}

export interface BuildJob {
  readonly env: Environment;
  readonly cache: AdapterCache;
  /** The text of the module manifest. */
  readonly manifest: string;
  /** The .wasm file to write. */
  readonly output: string;
  /** An empty directory below that file's directory, which is deleted after the build. */
  readonly workDir: string;
}

/** Adds the inferred entry point to any notes about it, so that the user can correct it. */
export function withEntrySource(
  notes: readonly string[],
  file: string,
  source: string,
): string[] {
  if (notes.length === 0) return [];
  return [
    ...notes,
    `to change that, save this as ${shownPath(file)}:\n\n${source}`,
  ];
}
