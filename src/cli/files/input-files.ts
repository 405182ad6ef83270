/** Selects the files of a repository in which `pin`, `validate` and `module compile` look for Inputs. */
import { createReadStream, readFileSync } from "node:fs";
import { relative, resolve } from "node:path";

import { Option } from "commander";
import ignore from "ignore";

import { append } from "../common/options.js";
import { FileError } from "./error.js";
import type { SkipCounter } from "./skipped.js";
import { maxFileBytes, regularFileSize, yamlFilesBelow } from "./text.js";

/** Markers of an Input, or of a pipeline into which a template could insert one. */
const INPUT_MARKERS =
  /wasm\.fn\.crossplane\.io\\?\/v\d|functionRef|\bkind\W{1,9}(?:Composition(?:Revision)?|(?:Cron|Watch)?Operation)\b/u;
/** Also a marker, except beside CRDs: providers define kinds named Input. */
const INPUT_KIND = /\bkind\W{1,9}Input\b/u;
const CRD_KIND = /\bkind\W{1,9}CustomResourceDefinition\b/u;
/** Any Input that `isWasmInput` accepts, even one without a valid version. */
const INPUT_GROUP = /wasm\.fn\.crossplane\.io/u;
/** A smaller file without CRDs is parsed anyway, so that the summary lists the kinds in it. */
const BULK_BYTES = 256 * 1024;
const MAX_SIGN_CHARS = 64;

/** Whether a path is excluded. A directory's path ends with a slash. */
export type IsExcluded = (path: string) => boolean;

export function excludeOption(): Option {
  return new Option(
    "--exclude <pattern>",
    "skip matching paths when searching a directory, in .gitignore syntax; repeatable",
  ).argParser(append);
}

/** Matches patterns relative to the searched directory or the working directory, or as absolute paths. */
export function excluder(dir: string, patterns: readonly string[]): IsExcluded {
  const rules = ignore({ ignoreCase: false }).add(
    patterns.map((pattern) =>
      pattern.replace(`${resolve(dir)}/`, "/").replace(/^\.\//u, "/"),
    ),
  );
  return (path) =>
    [dir, "."]
      .map((base) => relative(base, path) + (path.endsWith("/") ? "/" : ""))
      .some((name) => ignore.isPathValid(name) && rules.ignores(name));
}

/**
 * Returns the path itself, or the YAML files below a directory that `--exclude` does not match.
 * @throws FileError
 */
export function inputFilesAt(
  location: string,
  exclude: readonly string[],
  skipped: SkipCounter,
): Promise<string[]> {
  const matches = excluder(location, exclude);
  return yamlFilesBelow(location, (path) => {
    const isExcluded = matches(path);
    if (isExcluded) skipped.path("paths that --exclude matches");
    return isExcluded;
  });
}

/**
 * Reads a file of {@link inputFilesAt}. A file in a directory that cannot hold an Input is skipped
 * if it is invalid, such as a Helm template, or slow to parse, such as a provider's CRDs. A file
 * that the user named is never skipped.
 * @throws FileError
 */
export async function readUnlessUnrelated<T>(
  file: string,
  location: string,
  skipped: SkipCounter,
  read: () => Promise<T[]>,
): Promise<T[]> {
  if (file === location) return await read();
  // `read` reports a file that cannot be read.
  const content = await classify(file).catch(() => "may-hold-input" as const);
  try {
    if (content !== "unrelated-bulk") return await read();
  } catch (thrown) {
    const isInvalid =
      thrown instanceof FileError && thrown.code === "file-invalid";
    if (!isInvalid || content === "may-hold-input") throw thrown;
  }
  skipped.path("files that cannot hold an Input");
  return [];
}

/** Searches a file of any size and encoding. Removing NUL bytes makes UTF-16 searchable. */
async function classify(
  file: string,
): Promise<"may-hold-input" | "unrelated" | "unrelated-bulk"> {
  const size = regularFileSize(file);
  if (size === null) return "may-hold-input";
  let hasCrd = false;
  let hasInputKind = false;
  let hasInputGroup = false;
  let text = "";
  const chunks =
    size > maxFileBytes
      ? createReadStream(file, "latin1")
      : [readFileSync(file, "latin1")];
  for await (const chunk of chunks) {
    text = text.slice(-MAX_SIGN_CHARS) + (chunk as string).replaceAll("\0", "");
    if (INPUT_MARKERS.test(text)) return "may-hold-input";
    hasCrd ||= CRD_KIND.test(text);
    hasInputKind ||= INPUT_KIND.test(text);
    hasInputGroup ||= INPUT_GROUP.test(text);
  }
  if (hasInputKind && !hasCrd) return "may-hold-input";
  const isBulk = hasCrd || size > BULK_BYTES;
  return isBulk && !hasInputGroup ? "unrelated-bulk" : "unrelated";
}
