/** Copies of examples/database, as a user would make one. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { committedFiles, textOf } from "./committed-files.js";
import { linkInstalled } from "./typescript-example.js";

const EXAMPLE = "examples/database";

/** Matches an instruction of docs/database-example.md to edit a file. */
export const EDIT =
  /[Ii]n `(?<file>[^`]+)`, replace `(?<from>[^`]+)` with `(?<to>[^`]+)`/gu;

/** The example's files, relative to the repository. */
export function exampleFiles(): string[] {
  return committedFiles().filter((file) => file.startsWith(`${EXAMPLE}/`));
}

/** Links the installed dependencies into a copy that is named `database`. */
export async function linkDependencies(project: string): Promise<void> {
  // linkInstalled resolves each folder against both the TypeScript template and the project.
  await linkInstalled(project, ["../database", "wasmfn"]);
}

export function applyEdit(
  project: string,
  { file = "", from = "", to = "" }: Partial<Record<string, string>>,
): void {
  const text = readFileSync(join(project, file), "utf8");
  if (!text.includes(from)) throw new Error(`${file} has no "${from}"`);
  writeFileSync(
    join(project, file),
    text.replace(from, () => to),
  );
}

/** The part of docs/database-example.md that describes the second version. */
export function upgradeSection(): string {
  return textOf("docs/database-example.md").split("\n## Upgrade\n")[1] ?? "";
}

/** Makes the edits that turn the example into its second version. */
export function upgradeSource(project: string): void {
  for (const { groups = {} } of upgradeSection().matchAll(EDIT))
    applyEdit(project, groups);
}
