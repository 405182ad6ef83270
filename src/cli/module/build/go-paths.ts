/** Accepts the ways in which `go build` names a package. */
import { existsSync } from "node:fs";
import { realpath } from "node:fs/promises";
import { dirname, join, relative, resolve } from "node:path";

import type { Environment } from "../../../config/config.js";
import { entriesOf } from "../init/convert.js";
import { isInMainPackage } from "../init/go-main.js";
import { readSourceText } from "../init/source-text.js";
import { findUpwards } from "../shared/project-files.js";
import { runBuilder } from "./run-builder.js";

/** Omits dependencies, because the build must not write to Go's module cache. */
const OWN_MAIN_DIRECTORY =
  '{{if and (eq .Name "main") .Module .Module.Main}}{{.Dir}}{{end}}';

/**
 * Returns the directories of the main packages that a Go file, an import path or a pattern such as
 * `./...` names. The result is empty for any other argument.
 */
export async function goMainPackages(
  argument: string,
  env: Environment,
): Promise<string[]> {
  if (existsSync(argument)) {
    const text = argument.endsWith(".go") ? await readSourceText(argument) : "";
    return isInMainPackage(text ?? "") ? [dirname(argument)] : [];
  }
  const cwd = await shellDirectory(env);
  const root =
    (await findUpwards(cwd, "go.mod")) ?? (await findUpwards(cwd, "go.work"));
  if (root === null) return [];
  const list = ["go", "list", "-e", "-find", "-buildvcs=false"];
  const directories = await runBuilder(
    [...list, "-f", OWN_MAIN_DIRECTORY, "--", argument],
    { cwd, env },
  ).catch(() => "");
  return directories
    .split("\n")
    .filter((directory) => directory !== "")
    .map((directory) => relative("", directory) || ".");
}

/**
 * Resolves the symbolic links in a function's path. It keeps a link from a Go module to a package
 * outside any module, because Go builds that package as part of the module.
 */
export async function functionFolder(
  path: string,
  env: Environment,
): Promise<string> {
  const target = await realpath(path);
  const hasGoFiles = (await entriesOf(target)).some((name) =>
    name.endsWith(".go"),
  );
  if (!hasGoFiles || (await findUpwards(target, "go.mod")) !== null)
    return target;
  const link = resolve(await shellDirectory(env), path);
  const root = await findUpwards(link, "go.mod");
  return root === null
    ? target
    : join(await realpath(root), relative(root, link));
}

/** The working directory with its symbolic links, as Go sees it. */
async function shellDirectory({ PWD = "" }: Environment): Promise<string> {
  const target = await realpath(PWD).catch(() => null);
  return target === process.cwd() ? resolve(PWD) : process.cwd();
}
