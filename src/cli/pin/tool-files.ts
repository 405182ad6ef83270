/** Finds the files in a repository that may configure a tool to change image references. */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { dirname, join } from "node:path";

import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/formats/json.js";
import { FileError } from "../files/error.js";
import type { IsExcluded } from "../files/input-files.js";
import { readFileText } from "../files/text.js";
import { readYaml } from "../files/yaml.js";

export interface ToolFile {
  readonly path: string;
  /** The whole text, including comments. */
  readonly text: string;
  /** Every object in the file, at any depth. Empty if it is not valid YAML. */
  readonly objects: readonly JsonObject[];
}

const NAME = /\.ya?ml$|^Kustomization$|^\.?renovate(?:rc)?(?:\.json[5c]?)?$/u;
const SKIPPED_DIR = /^node_modules$|^\.(?!github$|gitlab$)/u;
const KEYWORDS =
  /newTag|images:|imageTag|ImagePolicy|image-?updater|matchStrings|oci[./]ref/iu;
const MAX_DEPTH = 12;

/** @param dirs the real paths of the directories to search */
export async function findToolFiles(
  dirs: readonly string[],
  isExcluded: IsExcluded,
): Promise<ToolFile[]> {
  const paths = new Set<string>();
  for (const root of dirs)
    for await (const path of candidates(root, isExcluded, MAX_DEPTH))
      paths.add(path);

  const found: ToolFile[] = [];
  for (const path of paths) {
    // A tool cannot use an unreadable file either.
    const text = await readFileText(path).catch(() => "");
    if (!KEYWORDS.test(text)) continue;
    found.push({ path, text, objects: objectsOf(text) });
  }
  return found;
}

/** The root of the Git repository that contains the path, if any. */
export function repositoryOf(path: string): string[] {
  const dir = dirname(path);
  if (existsSync(join(dir, ".git"))) return [dir];
  return dir === path ? [] : repositoryOf(dir);
}

async function* candidates(
  dir: string,
  isExcluded: IsExcluded,
  depth: number,
): AsyncIterable<string> {
  const entries = await readdir(dir, { withFileTypes: true }).catch(() => []);
  for (const entry of entries) {
    const path = join(dir, entry.name);
    if (entry.isFile() && NAME.test(entry.name) && !isExcluded(path))
      yield path;
    if (entry.isDirectory() && depth > 0 && !SKIPPED_DIR.test(entry.name))
      yield* candidates(path, isExcluded, depth - 1);
  }
}

function objectsOf(text: string): JsonObject[] {
  const below = (value: JsonValue): JsonObject[] => {
    if (isJsonObject(value))
      return [value, ...Object.values(value).flatMap(below)];
    return Array.isArray(value) ? value.flatMap(below) : [];
  };
  try {
    return readYaml(text, "").flatMap(({ value }) => below(value ?? null));
  } catch (thrown) {
    if (thrown instanceof FileError) return [];
    throw thrown;
  }
}
