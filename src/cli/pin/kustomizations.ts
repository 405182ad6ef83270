/** Finds the Kustomize overlays that build on a file, and reads their JSON patches. */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { dirname, join, relative, resolve } from "node:path";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty, textOrEmpty } from "../files/fields.js";
import { readFileText } from "../files/text.js";
import { readYaml } from "../files/yaml.js";
import { realPathOf } from "./text-file.js";

/** A JSON patch, or a Kustomize replacement converted to a JSON patch. */
export interface Patch {
  /** The file that contains the patch, for messages. */
  readonly file: string;
  /** Selects the objects that the patch applies to. */
  readonly target: JsonObject;
  readonly operations: readonly JsonObject[];
}

interface Kustomization {
  /** Real paths of the files and directories that the kustomization includes. */
  readonly includes: readonly string[];
  readonly components: readonly string[];
  readonly patches: readonly Patch[];
}

const NAMES = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
const MAX_DEPTH = 12;

/**
 * Returns the patches that may apply to each file. Searches for overlays in the given directories.
 * For a file that is part of a kustomization, also searches its Git repository, or the parent
 * directory if there is no repository.
 * @param files real paths
 */
export async function findPatches(
  files: readonly string[],
  locations: readonly string[],
): Promise<ReadonlyMap<string, readonly Patch[]>> {
  const roots = new Set([
    ...(await Promise.all(locations.map(realPathOf))),
    ...files.flatMap(searchRootOf),
  ]);
  const all = new Map<string, Kustomization>();
  const seen = new Set<string>();
  for (const root of roots) await collect(root, 0, seen, all);
  const includers = new Map<string, string[]>();
  for (const [dir, { includes }] of all)
    for (const path of includes)
      includers.set(path, [...(includers.get(path) ?? []), dir]);
  return new Map(
    files.map((file) => {
      const dirs = new Set(includers.get(file));
      for (const dir of dirs)
        for (const overlay of includers.get(dir) ?? []) dirs.add(overlay);
      // A component patches the resources of the kustomization that uses it.
      for (const dir of dirs)
        for (const component of all.get(dir)?.components ?? [])
          dirs.add(component);
      return [file, [...dirs].flatMap((dir) => all.get(dir)?.patches ?? [])];
    }),
  );
}

/** The Git repository, or else the parent, of a kustomization that contains the file. */
export function searchRootOf(file: string): string[] {
  let base: string | undefined;
  for (let dir = dirname(file); ; dir = dirname(dir)) {
    if (NAMES.some((name) => existsSync(join(dir, name)))) base ??= dir;
    if (existsSync(join(dir, ".git"))) return base === undefined ? [] : [dir];
    if (dir === dirname(dir)) return base === undefined ? [] : [dirname(base)];
  }
}

async function collect(
  dir: string,
  depth: number,
  seen: Set<string>,
  found: Map<string, Kustomization>,
): Promise<void> {
  if (depth > MAX_DEPTH || seen.has(dir)) return;
  seen.add(dir);
  const entries = await readdir(dir, { withFileTypes: true }).catch(() => []);
  for (const entry of entries) {
    const { name } = entry;
    if (!entry.isDirectory()) {
      if (NAMES.includes(name))
        found.set(dir, await readKustomization(join(dir, name)));
    } else if (!name.startsWith(".") && name !== "node_modules") {
      await collect(join(dir, name), depth + 1, seen, found);
    }
  }
}

async function readKustomization(file: string): Promise<Kustomization> {
  const dir = dirname(file);
  const content = objectOrEmpty(await readValue(() => readFileText(file)));
  const itemsOf = (...names: string[]) =>
    names.flatMap((name) => listOf(content[name]));
  const pathsOf = (...names: string[]) =>
    Promise.all(
      itemsOf(...names).map((item) =>
        realPathOf(resolve(dir, textOrEmpty(item))),
      ),
    );
  /** The file that an entry points to, or the kustomization file for an inline entry. */
  const fileOf = ({ path }: JsonObject) =>
    typeof path === "string" ? resolve(dir, path) : file;
  const shown = (entry: JsonObject) =>
    escaped(relative(".", fileOf(entry)), 4096);

  const patches: Patch[] = [];
  for (const entry of itemsOf("patches", "patchesJson6902").map(
    objectOrEmpty,
  )) {
    const operations = await readValue(() =>
      "path" in entry
        ? readFileText(fileOf(entry))
        : Promise.resolve(textOrEmpty(entry["patch"])),
    );
    patches.push({
      file: shown(entry),
      target: objectOrEmpty(entry["target"]),
      operations: listOf(operations).map(objectOrEmpty),
    });
  }
  for (const entry of itemsOf("replacements").map(objectOrEmpty)) {
    const value =
      "path" in entry
        ? await readValue(() => readFileText(fileOf(entry)))
        : entry;
    const targets = [value]
      .flat()
      .flatMap((one) => listOf(objectOrEmpty(one)["targets"]));
    for (const { fieldPaths, select } of targets.map(objectOrEmpty))
      patches.push({
        file: shown(entry),
        target: objectOrEmpty(select),
        operations: listOf(fieldPaths).map((path) => ({
          op: "replace",
          path: `/${textOrEmpty(path).replaceAll(".", "/")}`,
        })),
      });
  }
  return {
    includes: await pathsOf("resources", "bases", "components"),
    components: await pathsOf("components"),
    patches,
  };
}

/**
 * Returns the first YAML document, or null if it is unreadable. Such an overlay does not build, so
 * `pin` cannot break it.
 */
async function readValue(read: () => Promise<string>): Promise<JsonValue> {
  try {
    return readYaml(await read(), "")[0]?.value ?? null;
  } catch (thrown) {
    if (thrown instanceof FileError) return null;
    throw thrown;
  }
}

function listOf(value: JsonValue | undefined): readonly JsonValue[] {
  return Array.isArray(value) ? value : [];
}
